"""How late items come, and which lag would keep them."""
