"""Runs in the containers of the service matrix.

serve PORT                   answers with its host name, and after SIGUSR1 on the next port too
probe PROTOCOL:HOST:PORT...  prints the outcome for each, as JSON
affinity HOST PORT           prints the answers within sessions that are 2.5 s apart, as JSON
"""

import json
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

NAME = socket.gethostname().encode()


def serve_tcp(port):
    server = socket.create_server(("0.0.0.0", port))
    while True:
        with server.accept()[0] as client:
            client.sendall(NAME)


def serve_udp(port):
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("0.0.0.0", port))
    while True:
        server.sendto(NAME, server.recvfrom(99)[1])


def serve(port):
    for target in (serve_tcp, serve_udp):
        threading.Thread(target=target, args=(port,)).start()


def probe(target):
    protocol, host, port = target.split(":")
    is_udp = protocol == "udp"
    with socket.socket(type=socket.SOCK_DGRAM if is_udp else socket.SOCK_STREAM) as client:
        client.settimeout(2)
        try:
            client.connect((host, int(port)))
        except ConnectionRefusedError:
            return "refused"
        except OSError as error:
            return str(error)
        try:
            if is_udp:
                client.send(b"?")
            return "answered" if client.recv(99) else "unanswered"
        except OSError:
            return "unanswered"


def read_session(host, port):
    time.sleep(2.5)
    return sorted({socket.create_connection((host, port)).recv(99).decode() for _ in range(4)})


mode, *args = sys.argv[1:]
if mode == "serve":
    signal.signal(signal.SIGUSR1, lambda *_: serve(int(args[0]) + 1))
    serve(int(args[0]))
    threading.Event().wait()
elif mode == "probe":
    print(json.dumps(list(ThreadPoolExecutor(len(args)).map(probe, args))))
else:
    sessions = [read_session(*args)]
    while sessions[-1] == sessions[0] and len(sessions) < 20:
        sessions.append(read_session(*args))
    print(json.dumps(sessions))
