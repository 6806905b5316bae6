import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { inspect } from "../../../src/cli/commands/observe/inspect.ts";
import { status } from "../../../src/cli/commands/observe/status.ts";
import { connect } from "../../../src/cli/session/connection.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { quietSession } from "../../cli/views.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, whyNoNode } from "../one-node.ts";
import { startSlowRegistry } from "./slow-registry.ts";

const timeoutMs = 180_000;

const reasons = [
  /slow:1\S* from its registry to n1: [\d.]+ (?:B|KiB|MiB) of 8 MiB/,
  /gone:1 is not on this machine and cannot be pulled/,
  /1000 CPUs needed/,
  /exit code 3/,
  /set: restart: "no"/,
];

const reasonsInStatus = [
  ...reasons.slice(0, 1),
  /gone:1 cannot be pulled/,
  /reserves 1000 CPUs/,
  /with code 3/,
  /set restart: "no"/,
];

t.test(
  "up, status, ps and inspect show why each service is not ready",
  { skip: await whyNoNode(), timeout: 3 * timeoutMs },
  async (t) => {
    using registry = await startSlowRegistry();
    const directory = shortDirectory(t);
    await using one = await OneNode.start(directory, "127.0.200.1");
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(async () => void (await one.node.skein("ns", "rm", "progress")));
    const host = one.node.socketPath;
    const file = join(directory, "compose.yaml");
    const services = {
      slow: { image: `${registry.host}/slow:1`, ports: ["18200:80"] },
      gone: { image: `${registry.host}/gone:1` },
      big: { image: testImage, deploy: { resources: { reservations: { cpus: "1000" } } } },
      crash: { image: testImage, ...shell("exit 3"), environment: { PIN: "7-7-7" } },
      once: { image: testImage, ...shell("exit 0"), restart: "always" },
    };
    writeFileSync(file, JSON.stringify({ name: "progress", services }));

    /** Collects a command's output until it ends or has printed all reasons. */
    const collectOutput = async (command: (session: Session) => Promise<void>) => {
      let text = "";
      const enough = new AbortController();
      const print = (more: string) => {
        text += more;
        if (reasons.every((reason) => reason.test(text))) enough.abort();
      };
      const signal = AbortSignal.any([enough.signal, AbortSignal.timeout(timeoutMs)]);
      await command(
        quietSession(connect({ host }, {}), { print, note: print, now: Date.now, signal }),
      ).catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
      return text;
    };
    const inTerminal = async (...args: readonly string[]) => {
      const terminal = [
        join(import.meta.dirname, "../in-terminal.py"),
        '[{"after":"y/N","keys":"n\\n"}]',
      ];
      return (await capture("python3", [...terminal, skein, "--host", host, ...args])).stdout;
    };

    // With a frozen clock, `up` never times out on a slow host, and reasons that it prints only on
    // a timeout never appear.
    const startedAt = Date.now();
    const followed = await collectOutput((session) =>
      up({ ...session, now: () => startedAt }, { file: [file], registryAuth: false }),
    );
    for (const reason of reasons) t.match(followed, reason);
    for (const reason of reasonsInStatus) {
      // A task that has just replaced a failed one has no failure yet.
      await one.until(`status says ${reason}`, timeoutMs, async () =>
        reason.test(await collectOutput(status)),
      );
    }

    t.match(
      await collectOutput((session) => inspect(session, "big")),
      /^reason .*1000 CPUs needed.*^resources .*^TIME +EVENT/ms,
    );
    t.match(await collectOutput((session) => inspect(session, "crash")), /^environment +PIN$/m);
    t.match(await collectOutput((session) => inspect(session, "slow.1")), /^node +n1$.* Placed /ms);
    t.match(
      await collectOutput((session) => inspect(session, "n1")),
      /^role +leader$.*^TIME +EVENT/ms,
    );

    let list = "";
    await one.until("ps shows the pull", timeoutMs, async () => {
      list = await inTerminal("-f", file, "ps");
      return /slow\.1 +pulling .* progress +:18200/.test(list);
    });
    t.strictSame(
      list.split("\r\n").filter((line) => line.length > 80),
      [],
    );
    t.match(await inTerminal("rm", "slow"), /service progress\/slow.*Nothing was changed/s);
  },
);
