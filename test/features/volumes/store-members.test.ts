import t from "tap";
import { confirmColocation } from "../../../src/cli/commands/storage/confirm-colocation.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import type { VolumeContext } from "../../../src/features/volumes/io/find-volumes.ts";
import { storageHandlers } from "../../../src/features/volumes/io/storage-handlers.ts";
import { VolumeLocks } from "../../../src/features/volumes/io/volume-locks.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { quietSession } from "../../cli/views.ts";
import { Store } from "../../scheduler/fake-store.ts";

/** Operations on the volume of a store's member. */

const { signal } = new AbortController();

function createNode() {
  const store = new Store();
  const clock = new VirtualClock(store.now);
  const state = new Cell(store.state);
  const observations = new Cell(store.observations);
  const submit = async (command: Command) => {
    store.submit(command);
    state.set(store.state);
    return { kind: "accepted", index: store.state.index };
  };
  const parts: object = { self: nodeId("n1"), state, observations, clock, submit };
  const context = parts as VolumeContext;
  const run = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      store.run(1_000, undefined, 1_000);
      state.set(store.state);
      observations.set(store.observations);
      await clock.advance(1_000);
    }
  };
  const lock = (name: string) =>
    new VolumeLocks(context).acquire(
      { volumes: [name], nodes: [store.taskOf(name).nodeId], purpose: "backed up" },
      { signal },
    );
  return { store, context, run, lock };
}

t.test("a stopping backup waits for another member's backup, however long it takes", async (t) => {
  const { store, run, lock } = createNode();
  const first = await lock("db1");
  await using second = await lock("db2");
  const stopped = second.waitUntilStopped();
  await run(300);
  t.strictSame(store.up, ["db2", "db3"]);
  await first[Symbol.asyncDispose]();
  await run(15);
  await stopped;
  t.strictSame(store.up, ["db1", "db3"]);
});

t.test("a stopping backup fails while another member is down", async (t) => {
  const { store, run, lock } = createNode();
  store.breakMember("db3");
  await using held = await lock("db1");
  const refused = t.rejects(held.waitUntilStopped(), {
    message:
      "shop/db1 keeps running, because db3 is a member of the same store and is down. Repair it. To go on without it, which may cost the store its majority: skein stop shop/db3",
  });
  await run(15);
  await refused;
  t.strictSame(store.up, ["db1", "db2"]);
});

t.test("a move to the node of another member warns, and asks on a terminal", async (t) => {
  const { store, context } = createNode();
  const request = { params: {}, query: {}, body: undefined, author: "test", signal };
  const call = () => storageHandlers.listStorage.handle(request, context);
  const notes: string[] = [];
  const sessionWith = (more: Partial<Session>) =>
    quietSession({ call } as unknown as Session["client"], {
      note: (text) => notes.push(text),
      ...more,
    });
  const terminal = sessionWith({ ask: async () => "n" });
  await confirmColocation(terminal, "db1", { to: "n4" });
  t.strictSame(notes, []);

  const to = store.taskOf("db2").nodeId;
  await confirmColocation(sessionWith({}), "db1", { to });
  t.match(notes.join(""), /^warning: shop\/db1 and shop\/db2 look like members of one store/);
  await t.rejects(confirmColocation(terminal, "db1", { to }), { code: "interrupted" });
  await t.resolves(confirmColocation(terminal, "db1", { to, yes: true }));
});
