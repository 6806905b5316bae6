import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { setTimeout as nextTimer } from "node:timers/promises";
import t from "tap";
import { probePort } from "../../../src/node/report/doctor-checks.ts";

t.test("a port that has accepted is open, even if the timeout is handled first", async (t) => {
  const server = createServer((socket) => socket.destroy());
  t.teardown(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  // As after a stall: the kernel has connected, and the event loop is in its timer phase.
  await nextTimer(0);
  const timeout = new AbortController();
  const state = probePort(`127.0.0.1:${(server.address() as AddressInfo).port}`, timeout.signal);
  await new Promise((resolve) => process.nextTick(resolve));
  timeout.abort();
  t.equal(await state, "open");
});
