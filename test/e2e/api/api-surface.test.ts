import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { capture, DemoNode, request, skein } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import { root } from "../../../scripts/run.ts";
import { listListeningSockets } from "../../../src/lib/io/inherited-sockets.ts";
import { untilValue } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { startLoggingRelay } from "../logging-relay.ts";
import { type OpenApi, OpenApiValidator } from "../openapi-validator.ts";
import { startCluster } from "../process-cluster.ts";

/** Runs CLI commands against two default daemons, through a relay that records every request. */

const port = 18_237;

function readCommandLine(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8");
  } catch {
    return ""; // The process has just exited.
  }
}

/** Lists a daemon's children, except tasks, which are plain processes here. */
function listHelpers(pid: number): readonly string[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim().split(" ");
  return children.filter((child) => !/^(?:\/\S*\/)?sh\0/.test(readCommandLine(child)));
}

t.test("the API surface of a cluster", { timeout: 400_000 }, async (t) => {
  const directory = shortDirectory(t);
  const createNode = (number: number) =>
    new DemoNode({
      name: `n${number}`,
      address: `127.0.237.${number}`,
      directory,
      runtime: "process",
    });
  const [n1, n2] = [createNode(1), createNode(2)];
  await using cleanup = new AsyncDisposableStack();
  for (const node of [n1, n2]) cleanup.defer(() => node.remove());
  await startCluster([n1, n2]);
  cleanup.defer(async () => void (await n1.skein("down", "-n", "shop")));
  const relayPath = join(directory, "relay.sock");
  const { exchanges } = cleanup.use(await startLoggingRelay(relayPath, n1.socketPath));
  const env = { SKEIN_HOST: relayPath, PATH: `${join(skein, "..")}:${process.env["PATH"]}` };
  const run = async (line: string) => {
    const before = exchanges.length;
    const { status, stdout, stderr } = await capture("sh", ["-ec", `cd ${directory}; ${line}`], {
      env,
    });
    t.ok(status === 0 && exchanges.length > before, line, { stderr });
    return stdout.trim();
  };
  await run("skein token create");

  const [image] = makeDirectories(directory);
  const services = {
    web: {
      ...{ image, ports: [`${port}:8080`], "x-ingress": ["shop.localhost:8080"] },
      deploy: { replicas: 2, update_config: { monitor: "0s" } },
    },
    report: { image: "/bin/sh", command: ["-c", "echo done"], deploy: { mode: "replicated-job" } },
  };
  writeFileSync(join(directory, "compose.yaml"), JSON.stringify({ name: "shop", services }));
  await run("skein up");

  await t.test(
    "a node runs one daemon and its proxy, and needs only the cluster port",
    async (t) => {
      for (const { pid = 0, address } of [n1, n2]) {
        t.match(await request({ host: address, port }), /^version 1/);
        // The helper that signed n2's certificate exits a few seconds later.
        const helpers = await untilValue(
          "the signer has exited",
          async () => listHelpers(pid),
          ({ length }) => length <= 1,
        );
        t.strictSame(
          helpers.map((child) => readCommandLine(child).includes("\0proxy\0")),
          [true],
        );
        const sockets = await Promise.all(
          [pid, ...helpers].map((each) => listListeningSockets(Number(each))),
        );
        const open = sockets.flat().filter(({ host }) => host !== "127.0.0.1");
        // The other two belong to the application: its published port and HTTP ingress.
        t.strictSame(
          open.map((each) => each.port).sort((a, b) => a - b),
          [7946, 8080, port],
        );
      }
      const token = await run("skein token create --role admin");
      const remote = { env: { SKEIN_HOST: "127.0.237.2:7946", SKEIN_TOKEN: token } };
      const ran = await capture(skein, ["exec", "shop/web.1", "echo", "through"], remote);
      t.equal(ran.stdout, "through\n", "the cluster port also serves clients");
    },
  );

  const document: OpenApi = JSON.parse(
    readFileSync(join(root, "docs/reference/openapi.json"), "utf8"),
  );
  const documented = new OpenApiValidator(document);

  await t.test("commands use only the documented API", async (t) => {
    const lines = [
      ...[
        "status",
        "inspect web",
        "why web",
        "logs --grep done --tail 5",
        "exec web.2 true",
        "top",
      ],
      ...["plan", "scale web=1", "restart -d web", "job run report", "node label n2 disk=ssd"],
      ...["secret create key compose.yaml", "config-file create site compose.yaml", "doctor"],
      ...["debug log-level info --for 1m", "debug bundle", "backup - --no-secrets >/dev/null"],
    ];
    for (const line of lines) await run(`skein ${line}`);
    t.strictSame(
      exchanges.flatMap((exchange) => documented.validate(exchange)),
      [],
    );
    t.ok(
      exchanges.some(({ status }) => status === 101),
      "the requests include an exec session",
    );
  });

  await t.test(
    "the daemon serves the OpenAPI document, and every GET response matches it",
    async (t) => {
      t.strictSame(await n1.get("/v1/openapi.json"), document);
      const examples: Readonly<Record<string, string>> = {
        ...{ namespace: "shop", name: "web", node: "n2", volume: "none", kind: "secret" },
        ...{ url: "http://shop.localhost/", object: "service/shop/web", image: "none" },
        id: "none",
        at: new Date().toISOString(),
      };
      const before = exchanges.length;
      for (const [pattern, { get: operation }] of Object.entries(document.paths)) {
        if (operation === undefined || operation.operationId === "getPiece") continue;
        const needed =
          operation.parameters?.filter((each) => each.in === "query" && each.required) ?? [];
        const query = new URLSearchParams(
          needed.map(({ name }): [string, string] => [name, examples[name] ?? ""]),
        );
        const path = pattern
          .replace("{kind}/{name}", "secret/key")
          .replace(/\{(\w+)\}/g, (_, name) => examples[name] ?? "");
        if (operation.operationId === "whyThen") query.set("object", "shop/web");
        await firstDocument(relayPath, `${path}?${query}`);
      }
      const recorded = exchanges.slice(before);
      t.strictSame(
        recorded.flatMap((exchange) => documented.validate(exchange)),
        [],
      );
      const refused = recorded
        .filter(({ status }) => status !== 200)
        .map(({ url }) => url.pathname);
      // A node has no metrics during its first ten seconds.
      t.strictSame(
        refused.filter((path) => path !== "/v1/figures/history").sort(),
        [
          "/v1/access-logs",
          "/v1/node-hook",
          "/v1/public-address",
          "/v1/sources/shop",
          "/v1/volumes/none",
          "/v1/volumes/none/snapshots",
        ],
        "only what does not exist is refused",
      );
    },
  );

  await t.test("a client that disconnects at any point does not crash the daemon", async (t) => {
    const gets = exchanges.filter(({ method, status }) => method === "GET" && status === 200);
    const paths = new Map(gets.map(({ url }) => [url.pathname, url.pathname + url.search]));
    t.ok(paths.has("/v1/events"));
    for (const path of paths.values()) {
      for (const afterMs of [0, 0, 1, 1, 2, 4, 8]) await hangUp(n1.socketPath, path, afterMs);
    }
    // No timeout here: on a busy host the daemon may still be processing those requests.
    await t.resolves(firstDocument(n1.socketPath, "/v1/status"));
  });

  await t.test("the checker detects deviations from the document", async (t) => {
    const listed = exchanges.findLast(({ url }) => url.pathname === "/v1/tasks");
    if (listed === undefined) throw new Error("tasks were listed");
    const problemsWith = (change: object) => String(documented.validate({ ...listed, ...change }));
    t.match(problemsWith({ url: new URL("http://daemon/v1/private") }), "is not documented");
    t.match(problemsWith({ url: new URL("http://daemon/v1/tasks?all=1") }), "no parameter all");
    t.match(problemsWith({ received: listed.received.replace('"slot"', '"place"') }), "'slot'");
  });
});

/** Resolves at the end of the response, or after the first line of a stream. */
function firstDocument(socketPath: string, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    get({ socketPath, path, agent: false, headers: { "user-agent": "test" } }, (response) => {
      const isStream = response.headers["content-type"]?.includes("ndjson");
      response.on("data", (chunk) => isStream && chunk.includes("\n") && response.destroy());
      response.on("close", resolve);
    }).on("error", (cause) => reject(new Error(`GET ${path}: ${cause.message}`, { cause })));
  });
}

async function hangUp(socketPath: string, path: string, afterMs: number): Promise<void> {
  const socket = connect(socketPath);
  await once(socket, "connect");
  socket.on("error", () => undefined);
  const head = `GET ${path} HTTP/1.1\r\nHost: daemon\r\nUser-Agent: test\r\n\r\n`;
  await new Promise((resolve) => socket.write(head, resolve));
  if (afterMs > 0) await sleep(afterMs);
  socket.destroy();
}
