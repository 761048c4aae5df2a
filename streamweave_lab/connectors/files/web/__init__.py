"""Read files from web servers. Only `client` and the modules that use it need the extra `files`."""
