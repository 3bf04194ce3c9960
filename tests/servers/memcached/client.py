"""Stores and reads items on a memcached with a client library. Exits with an error if that does not work.

Usage: client.py store|read ADDRESS [--tls CA_FILE] [--login|--sasl USER PASSWORD] [--extstore]
"""

import argparse
import ssl
import time

import bmemcached
from pymemcache.client.base import Client

VALUE = b"x" * 2000

parser = argparse.ArgumentParser()
parser.add_argument("action", choices=["store", "read"])
parser.add_argument("address")
parser.add_argument("--tls")
parser.add_argument("--login", nargs=2)
parser.add_argument("--sasl", nargs=2)
parser.add_argument("--extstore", action="store_true")
args = parser.parse_args()

context = None
if args.tls:
    context = ssl.create_default_context(cafile=args.tls)
    context.check_hostname = False
    # The authorities of the tests have no key usage.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT

if args.sasl:
    client = bmemcached.Client([args.address], *args.sasl)
else:
    client = Client(args.address, tls_context=context, default_noreply=False, timeout=20)
if args.login:
    assert client.set("auth", " ".join(args.login))

if args.action == "store":
    assert client.set("item", VALUE)
if args.extstore:
    # More than a write buffer, so that the first item is only on the disk.
    for number in range(6000):
        client.set(f"filler:{number}", VALUE)
    deadline = time.monotonic() + 30
    while client.stats()[b"extstore_bytes_written"] == 0:
        assert time.monotonic() < deadline, "nothing was written to extstore"
        time.sleep(0.1)
assert client.get("item") == VALUE, "the item is missing"
