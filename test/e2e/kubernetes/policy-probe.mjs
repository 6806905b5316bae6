// Runs in a network namespace of the network policy test.
//   serve PORT...            answers on these TCP and UDP ports
//   probe PROTOCOL:HOST:PORT...  prints, as JSON, whether each one answers

import { createSocket } from "node:dgram";
import { connect, createServer } from "node:net";

const timeoutMs = 2_500;
const [mode, ...targets] = process.argv.slice(2);

function serve(port) {
  createServer((socket) => socket.on("error", () => undefined).end("open")).listen(port, "0.0.0.0");
  const udp = createSocket("udp4", (_, from) => udp.send("open", from.port, from.address));
  udp.bind(port);
}

function probe(target) {
  const [protocol, host, port] = target.split(":");
  return new Promise((resolve) => {
    const onAnswer = (data) => resolve(`${data}` === "open");
    setTimeout(resolve, timeoutMs, false);
    if (protocol === "udp") createSocket("udp4", onAnswer).send("?", Number(port), host);
    else
      connect(Number(port), host)
        .on("data", onAnswer)
        .on("error", () => resolve(false))
        .write("\0\0\0\0");
  });
}

if (mode === "serve") targets.map(Number).forEach(serve);
else
  process.stdout.write(JSON.stringify(await Promise.all(targets.map(probe))), () => process.exit());
