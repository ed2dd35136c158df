"""Where pods come from: the API server, files and a URL; and the mirrors of those that are not the API server's."""
