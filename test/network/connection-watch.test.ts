import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { ConnectionWatch } from "../../src/network/io/connection-watch.ts";

t.test("a machine that is agreed on is not hung up while its answer is being made", async (t) => {
  const world = { nowMs: 0, isAdmitted: false, wake: (): void => undefined };
  const watch = new ConnectionWatch({
    isAdmitted: () => world.isAdmitted,
    admitting: new Set(["join"]),
    onShownOut: () => t.fail("shown out"),
    clock: {
      now: () => world.nowMs,
      monotonic: () => world.nowMs,
      sleep: (ms: number) =>
        new Promise<void>((resolve) => {
          world.wake = () => {
            world.nowMs += ms;
            resolve();
          };
        }),
    },
    signal: new AbortController().signal,
  });
  const connection = Object.assign(new EventTarget(), {
    remotePeer: "n2",
    streams: [{ protocol: "join" }],
  });
  const deafAfterALook = async () => {
    world.wake();
    await nextTurn();
    return watch.deaf([connection as never], { getPeers: () => [] } as never).length;
  };
  watch.opened(connection as never);
  world.isAdmitted = true;
  t.strictSame([await deafAfterALook(), await deafAfterALook()], [0, 0]);
  connection.streams = [];
  t.equal(await deafAfterALook(), 1, "then it is one that gossip has left out");
});
