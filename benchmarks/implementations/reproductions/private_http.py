"""A JSON server on loopback that can go silent, for the reproductions beside this file."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

_ONE_AT_A_TIME = threading.Lock()


def serve(answer):
    """Serve `answer(request, body)`, which returns a status and a reply, on a new port.

    Return the URL, and an event after which requests to it hang, as they do in a partition.
    """
    is_cut = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def respond(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if is_cut.is_set():
                threading.Event().wait()
            with _ONE_AT_A_TIME:
                status, reply = answer(self, json.loads(body or "{}"))
                data = json.dumps(reply).encode()
            self.send_response_only(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = do_PUT = respond

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}", is_cut
