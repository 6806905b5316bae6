import { Readable } from "node:stream";
import t from "tap";
import type { ApiTransport } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { ApiError } from "../../../src/api/contract/index.ts";
import { once } from "../../../src/cli/commands/tasks/once.ts";
import { run } from "../../../src/cli/commands/tasks/run.ts";
import { buildRunSpec, type RunFlags } from "../../../src/cli/deploy/one-off.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { matchWhole } from "../../match-whole.ts";
import { statusWith } from "../views.ts";

function sessionIn(directory: string, send: ApiTransport["send"]): Session {
  return {
    client: createApiClient({ send }),
    ...{ output: "table", environment: { HERE: "$x" }, namespace: undefined },
    workingDirectory: directory,
    ...{ print: () => undefined, note: () => undefined, setExitCode: () => undefined },
    now: () => 0,
    signal: new AbortController().signal,
  };
}

function buildSpec(options: RunFlags, directory = "/", note: Session["note"] = () => undefined) {
  const rejectRequest = () => Promise.reject(new Error("unexpected request"));
  const session = { ...sessionIn(directory, rejectRequest), note };
  const target = { image: "redis:7", command: ["echo", "$HOME"], name: "one", namespace: "shop" };
  return buildRunSpec(session, target, options);
}

t.test("a one-off is a single-attempt job that starts attached", async (t) => {
  matchWhole(
    t,
    await buildSpec({ rm: true, interactive: true, tty: true, env: ["A=$1", "HERE", "NONE"] }),
    {
      ...{ namespace: "shop", name: "one", removedAtEnd: true },
      mode: { kind: "replicated-job", completions: 1, retries: 0 },
      template: {
        ...{ image: "redis:7", command: ["echo", "$HOME"], startsAttached: true },
        environment: { A: "$1", HERE: "$x", NONE: undefined },
        engine: { openStdin: true, tty: true },
        restart: { condition: "none" },
      },
    },
  );
  const detached = await buildSpec({ detach: true });
  t.equal(detached.template.startsAttached, undefined);
  t.equal(detached.removedAtEnd, undefined);
});

t.test("run warns about unset variables and access to the host", async (t) => {
  const notes: string[] = [];
  const volume = ["/var/run/docker.sock:/var/run/docker.sock"];
  await buildSpec({ env: ["HERE", "NONE"], volume }, "/", (text) => void notes.push(text));
  t.equal(notes.length, 3);
  t.match(notes[2], /^notice: .*docker\.sock/);
  t.equal(notes[0], "The variable NONE is not set here, so the command does not get it.\n");
  t.match(notes[1], /^notice: the service `one` has privileged access to its host: .*docker\.sock/);
});

t.test("run's flags map to manifest keys", async (t) => {
  const directory = t.testdir({ "vars.env": "B=2\n" });
  const options: RunFlags = {
    ...{ detach: true, envFile: ["vars.env"], volume: ["data:/data"], publish: ["8080:80"] },
    ...{ cpus: "0.5", memory: "64m", constraint: ["node.hostname==n1"], workdir: "/w", user: "1" },
    entrypoint: "/run",
  };
  matchWhole(t, await buildSpec(options, directory), {
    placement: { constraints: [{ key: "node.hostname", operator: "==", value: "n1" }] },
    ports: [{ target: 80, published: 8080 }],
    template: {
      ...{ environment: { B: "2" }, entrypoint: ["/run"], workingDirectory: "/w", user: "1" },
      limits: { cpuMillis: 500, memoryBytes: 64 * 2 ** 20 },
      reservations: { cpuMillis: 500 },
      mounts: [{ kind: "volume", target: "/data" }],
    },
  });
});

t.test("--network attaches to an external network, without aliases", async (t) => {
  const response = JSON.stringify({ ...statusWith({ hasQuorum: true }), version: "0.2.0" });
  const session = sessionIn("/", async () => ({ status: 200, lines: Readable.from([response]) }));
  const target = { image: "redis:7", command: [], name: "one", namespace: "shop" };
  const on = (network: string) => buildRunSpec(session, target, { network: [network] });
  t.strictSame((await on("shop_back")).network, {
    attachments: [{ key: "shop_back", name: "shop_back", isExternal: true }],
  });
  t.equal((await on("none")).template.networkMode, "none");
});

t.test("--restart selects the mode, and invalid flags are rejected", async (t) => {
  const modeOf = (restart: string) => buildSpec({ detach: true, restart });
  t.match(await modeOf("always"), {
    mode: { kind: "replicated", replicas: 1 },
    template: { restart: { condition: "any" } },
  });
  t.match(await modeOf("on-failure:5"), { mode: { kind: "replicated-job", retries: 5 } });
  t.match(await modeOf("on-failure"), { mode: { kind: "replicated-job", retries: 3 } });
  const refused: readonly (readonly [RunFlags, RegExp])[] = [
    [{ detach: true, restart: "sometimes" }, /--restart takes no/],
    [{ restart: "always" }, /needs -d/],
    [{ detach: true, rm: true, restart: "always" }, /--rm conflicts/],
    [{ detach: true, restart: "on-failure:x" }, /number of retries, not "x"/],
    [{ env: ["=1"] }, /-e takes NAME=VALUE/],
    [{ publish: ["99999:1"] }, /99999/],
    [{ memory: "much" }, /much/],
    [{ envFile: ["none.env"] }, /none\.env/],
  ];
  for (const [options, message] of refused) {
    await t.rejects(buildSpec(options), { code: "usage", message });
  }
});

t.test("without a quorum, a one-off is rejected instead of queued", async (t) => {
  for (const detach of [false, true]) {
    const asked: string[] = [];
    const session = sessionIn("/", async ({ path }) => {
      asked.push(path);
      throw new ApiError("no_quorum", "There is no quorum now.");
    });
    const running = run(session, "redis:7", [], { detach });
    // In the foreground the exit status is that of the process, or 125.
    await (detach ? t.rejects(running, { code: "no_quorum" }) : running);
    t.strictSame(asked, ["/v1/services?queue=false"]);
  }
});

t.test("an invalid --name is a usage error, before any request", async (t) => {
  const session = sessionIn("/", () => Promise.reject(new Error("unexpected request")));
  const options = { name: "my check" };
  const refusal = { code: "usage", message: /my check.*at most 63 letters/ };
  await t.rejects(once(session, "web", [], options), refusal);
  await t.rejects(run(session, "redis:7", [], options), refusal);
});
