import { connect, type Socket } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import t from "tap";
import { randomBelow, seededRandom, taskId } from "../../../../src/lib/index.ts";
import { isLong } from "../../../tier.ts";
import {
  fieldsFrame,
  flags,
  frame,
  head,
  preface,
  setting,
  uint32,
} from "../../fixtures/frames.ts";
import { local, startTcpServer, until } from "../../fixtures/harness.ts";
import { h2cRoute, speedUpClock } from "../../fixtures/http2.ts";
import { hostRoute, startTlsHarness, tlsHandshake } from "../../fixtures/tls-harness.ts";

const random = seededRandom(1);
const pick = <T>(...choices: T[]) => choices[randomBelow(random, choices.length)] as T;
const body = Buffer.from("body");

/** Returns a random well-formed frame, regardless of the stream's state. */
function anyFrame(): Buffer {
  const stream = pick(1, 1, 3);
  return pick(
    frame("data", stream, body),
    frame("data", stream, pick(body, undefined), flags.endStream),
    fieldsFrame(stream, { sum: "1" }, flags.whole),
    frame("window", stream, uint32(pick(4, 100))),
    frame("window", stream, uint32(pick(0, 100, 2 ** 31 - 1))),
    setting(4, pick(0, 4, 100)),
    frame("reset", stream, uint32(pick(0, 2, 7, 8))),
    frame("goAway", 0, Buffer.concat([uint32(pick(0, 0, 1)), uint32(pick(0, 2))])),
  );
}

async function pause(): Promise<void> {
  for (let left = pick(0, 1, 3, 12); left > 0; left -= 1) await turn();
}

async function sendRandomFrames(socket: Socket, ...opening: readonly Buffer[][]): Promise<void> {
  const rest = Array.from({ length: 3 }, () => Array.from({ length: pick(0, 1, 2, 3) }, anyFrame));
  socket
    .on("error", () => undefined)
    .setNoDelay()
    .resume();
  for (const frames of [...opening, ...rest]) {
    socket.write(Buffer.concat(frames));
    await pause();
  }
  socket.destroy();
}

function anyRequest(stream: number): Buffer {
  const kind = pick(
    {},
    { ":method": "HEAD" },
    { ":method": "POST", "content-length": "4" },
    { ":method": "POST", "content-type": "application/grpc" },
    { ":method": "CONNECT", ":protocol": "websocket" },
  );
  const flag = ":method" in kind ? flags.endHeaders : pick(flags.whole, flags.endHeaders);
  return head(stream, { ":authority": pick("a.test", "old.test"), ...kind }, flag);
}

function respondRandomly(socket: Socket): void {
  const status = pick("200", "200", "200", "101", "103", "204", "205", "999");
  const framing = pick(
    "Transfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n0\r\nSum: 1",
    "Content-Length: 4\r\n\r\n",
    "Connection: upgrade\r\nUpgrade: websocket",
  );
  socket.once("data", (first: Buffer) => {
    const response = fieldsFrame(1, { ":status": status }, pick(flags.endHeaders, flags.whole));
    if (first.includes("PRI"))
      void sendRandomFrames(socket, [setting(4, pick(0, 4, 100))], pick([response], []));
    else socket.end(`HTTP/1.1 ${status} X\r\n${framing}\r\n\r\n`);
  });
}

// `node:http2` crashes the process, by exception or assertion, if it is called at the wrong time.
t.test(
  "the proxy survives random frame sequences from clients and replicas without leaks",
  async (t) => {
    const port = await startTcpServer(t, respondRandomly);
    const harness = await startTlsHarness(t, [
      h2cRoute(local("a", port)),
      hostRoute("old.test", local("a", port)),
    ]);
    const rounds = isLong ? 2_000 : 100;
    for (let round = 0; round < rounds; round += 1) {
      const socket =
        round % 4 === 0
          ? await tlsHandshake(harness.port, { ALPNProtocols: ["h2"] })
          : connect(harness.configuration.httpPort, "127.0.0.1");
      await sendRandomFrames(
        socket,
        [preface, setting(4, pick(0, 4, 100)), anyRequest(1), anyRequest(3)],
        [],
      );
    }
    speedUpClock(t);
    await until(
      () => harness.engine.stats().connections + harness.engine.inUse(taskId("a")) === 0,
      "all connections are released",
    );
    t.ok(harness.engine.stats().requests > rounds / 2, "many requests reach a replica");
  },
);
