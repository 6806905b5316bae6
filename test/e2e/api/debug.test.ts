import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, DemoNode, request, skein } from "../../../scripts/demo/cluster.ts";
import type { LogLevelsView } from "../../../src/api/contract/index.ts";
import { decodeToken } from "../../../src/transport/token.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { joinCluster, startCluster } from "../process-cluster.ts";
import { containsSecret, findFilesWithSecret } from "../secret-search.ts";

/** `skein debug` on two daemons, with a secret in every field that may hold one. */

const locations = [
  ...["variable", "argument", "label", "probe", "hook", "driver", "header", "earlier"],
  ...["secret", "config", "login", "printed", "probed", "program"],
] as const;
const needle = Object.fromEntries(
  locations.map((location) => [location, `${location}Nadel4711`]),
) as Record<(typeof locations)[number], string>;

t.test("debugging a cluster", { timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const createNode = (number: number) =>
    new DemoNode({
      name: `n${number}`,
      address: `127.0.236.${number}`,
      directory,
      runtime: "process",
    });
  const [n1, n2] = [createNode(1), createNode(2)];
  await using cleanup = new AsyncDisposableStack();
  for (const node of [n1, n2]) cleanup.defer(() => node.remove());
  await startCluster([n1]);
  const joinToken = await joinCluster([n1], [n2]);
  const adminToken = (await n1.skein("token", "create", "--role", "admin")).stdout.trim();
  const tokens = [joinToken, adminToken] as const;
  const env = { SKEIN_HOST: n1.socketPath, PATH: `${join(skein, "..")}:${process.env["PATH"]}` };
  const run = (line: string) => capture("sh", ["-ec", `cd ${directory}; ${line}`], { env });
  const levels = async () =>
    (await n1.json<LogLevelsView[]>("debug", "log-level")).map(
      ({ daemon, proxy }) => `${daemon?.level} ${proxy?.level}`,
    );

  await t.test(
    "the log level can be set on one node or all, optionally for a limited time",
    async (t) => {
      t.match(await run("skein debug log-level error --node n2 --for 1h"), {
        status: 0,
        stdout: /^NODE +DAEMON +PROXY.*\nn2 +error until \S+ +error until \S+ *\n$/,
      });
      t.strictSame(await levels(), ["info info", "error error"]);
      await run("skein debug log-level warn --for 1ms");
      await until(
        "the log levels are reset",
        async () => String(await levels()) === "info info,info info",
      );
      t.match(await run("skein debug log-level debug --node n9"), { status: 6, stderr: /"n9"/ });
      t.match(await run("skein debug log-level usual --for 1h"), { status: 2 });
      await run("skein debug log-level debug");
      t.strictSame(await levels(), ["debug debug", "debug debug"]);
    },
  );

  const sleeper = { image: "/bin/sh", command: ["-c", "sleep 999", needle.argument] };
  const servicesWith = (value: string) => ({
    web: {
      ...sleeper,
      environment: { COLOUR: value },
      labels: { note: needle.label },
      expose: ["80"],
      "x-ingress": [
        {
          host: "shop.localhost",
          port: 80,
          request_headers: { "X-Note": needle.header },
        },
      ],
      healthcheck: {
        test: `cat ${directory}/probed; false ${needle.probe}`,
        interval: "1s",
        retries: 1,
      },
    },
    crash: { image: "/bin/sh", command: ["-c", `cat ${directory}/printed; exit 3`] },
    hooked: { ...sleeper, post_start: [{ command: ["sh", "-c", `echo ${needle.hook}; exit 1`] }] },
    slip: { image: "/bin/sh", entrypoint: [`tool --with ${needle.program}`] },
    store: { ...sleeper, volumes: ["data:/data"] },
  });
  const volumes = {
    data: {
      driver_opts: {
        type: "cifs",
        o: `addr=127.0.236.9,x=${needle.driver}`,
        device: "//127.0.236.9/a",
      },
    },
  };
  for (const name of ["probed", "printed"] as const)
    writeFileSync(join(directory, name), needle[name]);
  cleanup.defer(async () => void (await n1.skein("down", "-n", "shop", "--yes")));
  for (const value of [needle.earlier, needle.variable]) {
    const manifest = { name: "shop", services: servicesWith(value), volumes };
    writeFileSync(join(directory, "compose.yaml"), JSON.stringify(manifest));
    const up = await run("skein up --no-wait");
    t.equal(up.status, 0, up.stderr);
  }
  const stored = await run(`echo ${needle.secret} | skein secret create key -
    echo ${needle.config} | skein config-file create settings -
    echo ${needle.login} | skein registry login 127.0.236.9:5000 -u ann --password-stdin`);
  t.equal(stored.status, 0, stored.stderr);
  // Wait until an admin can see them, so that there is something to redact.
  await until("the API shows the secrets", async () => {
    const text = JSON.stringify([await n1.get("/v1/events"), await n1.get("/v1/tasks")]);
    return [needle.printed, needle.probed, needle.hook].every((each) => containsSecret(text, each));
  });
  await request({ host: "127.0.236.2", port: 8080, hostHeader: "shop.localhost" }).catch(() => "");

  await t.test("a bundle covers all nodes and contains no secret", async (t) => {
    t.match(await run("skein debug bundle a.tgz"), { status: 0, stdout: "wrote a.tgz\n" });
    t.equal(statSync(join(directory, "a.tgz")).mode & 0o777, 0o600);
    const unpacked = join(directory, "unpacked");
    mkdirSync(unpacked);
    await run("tar xf a.tgz -C unpacked --strip-components 1");
    const read = (name: string) => readFileSync(join(unpacked, name), "utf8");
    t.strictSame(JSON.parse(read("bundle.json")).missing, {});
    t.match(read("services.json"), '"COLOUR": "<hidden by skein>"');
    t.match(read("events.json"), /exit code 3\).* It printed last: <hidden by skein>/);
    t.match(read("attention.json"), "service/shop/crash");
    t.match(read("doctor.json"), '"to": "n2"');
    t.match(JSON.parse(read("machines/n2/about.json")), {
      settings: { name: "n2", timing: "local" },
    });
    t.match(read("machines/n2/daemon.log"), /"to":"debug".*"log level changed"/);
    t.match(read("machines/n2/proxy.log"), /^\{"level":20,.*"table applied"/m);

    const keys = [n1, n2].flatMap(({ dataDirectory }) =>
      readdirSync(dataDirectory, { withFileTypes: true })
        .filter((entry) => entry.isFile())
        .flatMap(({ name }) => [
          ...readFileSync(join(dataDirectory, name), "latin1").matchAll(
            /PRIVATE KEY-----(?:\\n|\n)([\w+/]{60})/g,
          ),
        ])
        .map(([, line = ""]) => line),
    );
    t.ok(keys.length >= 2, "the nodes' keys were found");
    const tokenSecrets = tokens.flatMap((token) => [token, decodeToken(token).secret]);
    for (const secret of [...Object.values(needle), ...tokenSecrets, ...keys]) {
      t.strictSame(findFilesWithSecret(unpacked, secret), [], secret.slice(0, 20));
    }
    t.match(await run("skein debug bundle a.tgz"), { status: 7, stderr: /already exists/ });
  });

  await t.test("a bundle reports an unreachable node and includes the others", async (t) => {
    await cleanup.disposeAsync();
    await n1.start(undefined);
    t.teardown(() => n1.remove());
    t.match(await run("skein debug bundle - | tar tz"), {
      stdout: /machines\/n1\/daemon\.log/,
      stderr: /machines\/n2 is missing: It does not respond\. Check its daemon and network\.\n/,
    });
    t.match(await run("skein debug log-level usual"), {
      status: 1,
      stdout: /n2 +- +- +It does not/,
    });
  });
});
