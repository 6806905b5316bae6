import t from "tap";
import { newHost } from "./real-nodes.ts";

t.test(
  "a connection that breaks in the tick that opens a stream does not end the process",
  async (t) => {
    const [from, to] = [await newHost(t), await newHost(t)];
    await to.handle("/test/1", () => undefined);
    const connection = await from.dial(to.getMultiaddrs());
    // The bug appears only on a connection that has already carried traffic.
    await from.services.ping.ping(to.peerId);
    // Without the patch, yamux throws an uncaught exception that fails this file.
    const opening = connection.newStream("/test/1");
    connection.abort(new Error("silent for too long"));
    await t.rejects(opening);
  },
);
