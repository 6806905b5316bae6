import t from "tap";
import { type Display, runTui } from "../../../src/ui/tui/run.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { document, now, put, ScriptedDaemon, service } from "../model/rows.ts";

function startTui(whoami: unknown) {
  const [daemon, clock] = [new ScriptedDaemon(), new VirtualClock(Date.parse(now))];
  daemon.responses["whoami"] = whoami;
  const line = { frames: [] as string[], isFree: true };
  let listener: Parameters<Display["listen"]>[0] | undefined;
  const ended = runTui({
    ...{ client: daemon.client, clock, isReadOnly: false, namespace: undefined, start: "" },
    display: {
      capabilities: { hasColour: false, hasUnicode: true },
      size: () => ({ columns: 80, rows: 24 }),
      isReady: () => line.isFree,
      show: (frame) => void (frame !== "" && line.frames.push(frame)),
      listen: (given) => {
        listener = given;
      },
    },
    qualifyCommands: (text) => text,
    report: async () => "",
    shell: async () => undefined,
    signal: new AbortController().signal,
  });
  const quit = async () => {
    listener?.onInput({ kind: "key", key: "q" });
    await ended;
  };
  return { daemon, clock, line, quit, acknowledge: () => listener?.onInput({ kind: "ack" }) };
}

t.test(
  "the first frame does not wait for the daemon, and quitting aborts all requests",
  async (t) => {
    const { daemon, line, quit } = startTui(new Promise(() => undefined));
    t.match(line.frames[0], "Connecting");
    await quit();
    t.strictSame(
      daemon.received.map(({ route, signal }) => [route, signal.aborted]),
      [["whoami", true]],
    );
  },
);

t.test("a slow link gets only the newest frame", async (t) => {
  const { daemon, clock, line, quit, acknowledge } = startTui({ role: "admin" });
  await clock.advance(0);
  line.isFree = false;
  for (let count = 0; count < 50; count += 1) {
    daemon.send("watch", document("snapshot", { services: put(service(`web${count}`)) }));
    await clock.advance(200);
  }
  line.isFree = true;
  acknowledge();
  await clock.advance(0);
  t.equal(line.frames.length, 2);
  t.match(line.frames[1], "web49");
  await quit();
});
