import { execFileSync } from "node:child_process";
import { on } from "node:events";
import t from "tap";
import { listenUdp } from "../../../src/proxy/discovery/io/listen.ts";

t.test("listenUdp buffers a burst of datagrams while the proxy is busy", async (t) => {
  const burst = 400;
  await using socket = await listenUdp("127.0.0.1", 0);
  const { port } = socket.address();
  const send = `for i in {1..${burst}}; do echo $i; done >/dev/udp/127.0.0.1/${port}`;
  execFileSync("bash", ["-c", send]);
  let count = 0;
  for await (const [message] of on(socket, "message")) {
    if (String(message) === "end") break;
    count += 1;
    // The buffer now has space for the marker, which queues after the burst.
    if (count === burst / 2) socket.send("end", port, "127.0.0.1");
  }
  t.equal(count, burst);
});
