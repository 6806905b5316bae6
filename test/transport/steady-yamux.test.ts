import t from "tap";
import { newHost } from "./real-nodes.ts";

t.test(
  "a connection that breaks in the tick that opens a stream does not end the process",
  async (t) => {
    const [from, to] = [await newHost(t), await newHost(t)];
    await to.handle("/test/1", () => undefined);
    const connection = await from.dial(to.getMultiaddrs());
    // A connection that has carried something: on a fresh one the fault does not show.
    await from.services.ping.ping(to.peerId);
    // What yamux throws in its microtask is an uncaught exception: it fails this test's file.
    const opening = connection.newStream("/test/1");
    connection.abort(new Error("silent for too long"));
    await t.rejects(opening);
  },
);
