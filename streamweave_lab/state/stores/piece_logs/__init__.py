"""How stores keep the logs of pieces that checkpoints share, check them, and delete them."""
