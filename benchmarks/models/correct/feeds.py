"""A broker whose feed grows without end, and subscribers that poll it for what they lack."""

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    durable,
    eventual_synchrony,
    leads_to,
    message,
    on,
)


@message
class Post:
    number: int
    topic: str


@message
class Poll:
    offset: int


@message
class Page:
    offset: int
    posts: tuple[Post, ...]


class Broker(Node):
    posts: list[Post] = durable([])

    @action
    def publish(self, host):
        self.posts.append(Post(len(self.posts), host.choose(["news", "sport"])))

    @on(Poll)
    def serve(self, host, sender, poll):
        host.reply(Page(poll.offset, tuple(self.posts[poll.offset :])))


class Subscriber(Node):
    posts: tuple[Post, ...] = ()

    def on_start(self, host):
        host.set_timer("poll", seconds=20)

    @on.timer("poll")
    def poll(self, host):
        host.send("broker", Poll(len(self.posts)))
        host.set_timer("poll", seconds=20)

    @on(Page)
    def read(self, host, sender, page):
        if page.offset == len(self.posts):
            self.posts += page.posts


def feed():
    return World.of(Broker("broker"), *map(Subscriber, "ab"), faults=Faults(drops=1))


@always(feed)
def subscribers_have_a_prefix(world):
    posts = tuple(world["broker"].posts)
    return all(node.posts == posts[: len(node.posts)] for node in world.nodes(Subscriber))


@leads_to(feed, when=lambda world: bool(world["broker"].posts), fair=eventual_synchrony())
def first_post_arrives(world):
    return all(node.posts for node in world.nodes(Subscriber))


def _post_is_in_place(number):
    def is_in_place(world):
        found = (node.posts[number] for node in world.nodes() if len(node.posts) > number)
        return all(post.number == number for post in found)

    is_in_place.__name__ = f"post_{number}_is_in_place"
    return always(feed)(is_in_place)


POSTS_ARE_IN_PLACE = [_post_is_in_place(number) for number in range(80)]
