"""Redis and Valkey: the wire format (`resp`), what commands do (`commands`), and the `engine`."""
