import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { inspect } from "node:util";
import t, { type Test } from "tap";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { parseValid } from "../../../compose/parse.ts";
import { shortDirectory } from "../../../e2e/directory.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";

type Case = {
  /** In manifest syntax. */
  readonly mount: unknown;
  readonly volume: unknown;
  /**
   * The mount that was sent to the engine. Without a `failure`, the container could read the
   * mounted file.
   */
  readonly sent: unknown;
  readonly failure?: { readonly status: number; readonly message: string };
};

/**
 * Recorded against Debian's Docker 28 and kernel in QEMU, with the kernel NFS server and Samba.
 * Only the version, mounts and failures are recorded. The other responses below are minimal stubs.
 */
const recorded: { readonly version: object; readonly cases: Readonly<Record<string, Case>> } =
  JSON.parse(readFileSync(new URL("docker-28-mounts.json", import.meta.url), "utf8"));
/** The engine version of Debian 12. */
const oldVersion = { Version: "20.10.24+dfsg1", ApiVersion: "1.41" };

async function replay(t: Test, name: string, version = recorded.version) {
  const { mount, volume, failure } = recorded.cases[name] ?? {};
  const sent: unknown[] = [];
  const server = createServer(async (request, response) => {
    const [path = ""] = (request.url ?? "").replace(/^\/v1\.\d+/, "").split("?");
    const body = await text(request);
    const respond = (status: number, value: unknown) =>
      response.writeHead(status).end(JSON.stringify(value));
    if (path === "/version") return respond(200, version);
    if (path === "/containers/json") return respond(200, []);
    if (path === "/containers/one/json")
      return respond(200, { HostConfig: { LogConfig: { Type: "none" } } });
    if (path === "/containers/one/start") return respond(failure?.status ?? 204, failure);
    if (path !== "/containers/create") return respond(404, {});
    sent.push(...JSON.parse(body).HostConfig.Mounts);
    return respond(201, { Id: "one" });
  });
  const socketPath = join(shortDirectory(t), "engine.sock");
  await once(server.listen(socketPath), "listening");
  t.teardown(() => server.close());
  await using runtime = await openDockerRuntime({
    ...contractOwner,
    socketPath,
    logger: silentLogger,
    clock,
  });
  const file = { services: { web: { image: "web", volumes: [mount] } }, volumes: { data: volume } };
  const mounts = parseValid(JSON.stringify(file)).services.flatMap(
    ({ template }) => template.mounts,
  );
  const outcome = await runtime
    .run(containerRequest(taskTemplate({ image: "web", mounts })), {
      signal: AbortSignal.timeout(20_000),
    })
    .catch((error: unknown) => inspect(error));
  return { sent, outcome };
}

t.test("sends exactly the mount settings that worked in the recording", async (t) => {
  for (const name of ["NFS", "CIFS", "subpath", "image"]) {
    t.strictSame(
      await replay(t, name),
      { sent: [recorded.cases[name]?.sent], outcome: "one" },
      name,
    );
  }
});

t.test("a failed mount is explained without leaking its password", async (t) => {
  for (const [name, expected] of Object.entries({
    "NFS without a server": "the file server is not responding",
    "NFS without the export": "a volume's `device` does not exist",
    "CIFS with a wrong password": "the file server rejects this node or the credentials",
    "subpath that is missing": "cannot access path /var/lib/docker/volumes/plain/_data/none",
  })) {
    const { outcome } = await replay(t, name);
    t.match(outcome, expected);
    t.match(outcome, "invalid_request");
    t.notMatch(outcome, /shut|sesame/);
  }
});

t.test(
  "an engine that is too old creates no container, and the error names the required version",
  async (t) => {
    for (const [name, needed] of Object.entries({
      subpath: "26 (API 1.45)",
      image: "28 (API 1.48)",
    })) {
      const { sent, outcome } = await replay(t, name, oldVersion);
      t.match(outcome, `needs Docker ${needed}; this node has 20.10.24`);
      t.strictSame(sent, []);
    }
  },
);
