"""Sends a request to a URL with each method of the further arguments, and prints the statuses."""
import sys

import requests

with requests.Session() as session:
    for method in sys.argv[2:]:
        body = b"value" if method.startswith("P") else None
        print(session.request(method, sys.argv[1], data=body, timeout=45).status_code)
