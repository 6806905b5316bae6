import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import t, { type Test } from "tap";
import { capture, DemoNode, request, skein } from "../../../scripts/demo/cluster.ts";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { buildBareImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { joinCluster } from "../process-cluster.ts";

/** `cp` and `port-forward` through one daemon, for containers of another, on a real engine. */

const skip = await whyNoNode();
const on = (node: string) => ({
  ...shortTimeouts.deploy,
  placement: { constraints: [`node.hostname == ${node}`] },
});

/** A server that half-closes first, and sends each client the number of bytes received so far. */
const halfClosingServer = `let received = 0;
require("node:net").createServer({ allowHalfOpen: true }, (socket) => {
  socket.end(String(received));
  socket.on("error", () => {}).on("data", (bytes) => { received += bytes.length; });
}).listen(process.env.PORT, "127.0.0.1");`;

t.test("cp and port-forward", { skip, timeout: 400_000 }, async (t) => {
  const directory = shortDirectory(t);
  const entryNode = new DemoNode({
    name: "n2",
    address: "127.0.235.2",
    directory,
    runtime: "process",
  });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => entryNode.remove());
  const one = cleanup.use(await OneNode.start(directory, "127.0.235.1"));
  await joinCluster([one.node], [entryNode]);
  const serve = `mkdir /www; hostname >/www/index.html; httpd -p 127.0.0.1:81 -h /www
    nc -ll -p 7 -e wc -c & exec httpd -f -p 80 -h /www`;
  const up = await one.up({
    web: { ...shell(serve), deploy: { ...on("n1"), replicas: 2 } },
    pod: { ...shell("exec sleep 999"), read_only: true, tmpfs: "/scratch", deploy: on("n1") },
    side: { ...shell("echo side >/mark; exec sleep 999"), network_mode: "service:pod" },
    bare: { image: await buildBareImage(), deploy: on("n1") },
    once: { ...shell("echo result >/report"), restart: "no", deploy: on("n1") },
    plain: {
      image: process.execPath,
      command: ["-e", halfClosingServer],
      expose: ["80"],
      deploy: on("n2"),
    },
  });
  t.equal(up.status, 0, up.stderr);

  const workDir = join(directory, "home");
  mkdirSync(join(workDir, "site", "deep"), { recursive: true });
  writeFileSync(join(workDir, "site", "deep", "large"), Buffer.alloc(8_000_000, "0123456"));
  const env = {
    SKEIN_HOST: entryNode.socketPath,
    PATH: `${join(skein, "..")}:${process.env["PATH"]}`,
  };
  const runShell = (line: string) => capture("sh", ["-ec", `cd ${workDir}; ${line}`], { env });
  const stdoutOf = async (line: string) => {
    const { status, stdout, stderr } = await runShell(line);
    t.equal(status, 0, line, { stderr });
    return stdout;
  };

  await t.test("a directory survives a round trip through an image without a shell", async (t) => {
    await stdoutOf("cd site; echo 1 >run; chmod 750 run; ln -s deep/large link; ln run same");
    t.equal(await stdoutOf("skein cp ./site bare:/srv"), "copied ./site to bare.1:/srv\n");
    await stdoutOf("skein cp bare:/srv back && diff -r site back");
    const listing = (folder: string) => stdoutOf(`cd ${folder}; stat -c '%N %a %h %Y' * deep/*`);
    t.equal(await listing("back"), await listing("site"));
    t.equal(
      await stdoutOf("skein cp -L bare:/srv/link . -q; stat -c '%F %s' link"),
      "regular file 8000000\n",
    );
    t.equal(await stdoutOf("mkdir all; skein cp -q bare:/www/. all; ls all"), "index.html\n");
    await stdoutOf("tar c -C site run | skein cp - bare:/www");
    t.equal(await stdoutOf("skein cp bare:/www - | tar t"), "www/\nwww/index.html\nwww/run\n");
  });

  await t.test(
    "cp can target one replica, all replicas, a sidecar or an exited container",
    async (t) => {
      await stdoutOf("echo '{name: kinds, services: {web: {image: web}}}' >compose.yaml");
      await stdoutOf("skein cp --here --all site/. web:/www");
      const hosts = await stdoutOf("skein cp web.2:/www - | tar xO www/run www/index.html");
      const tasks = await entryNode.json<TaskView[]>("ps", "web");
      t.equal(hosts, `${tasks.find(({ slot }) => slot === 2)?.containerId?.slice(0, 12)}\n1\n`);
      t.equal(await stdoutOf("skein cp -c side pod:/mark - | tar xO"), "side\n");
      await one.until("once has completed", 60_000, async () =>
        (await entryNode.json<TaskView[]>("ps", "once")).some(
          ({ status }) => status === "completed",
        ),
      );
      t.equal(await stdoutOf("skein cp -q once:/report report; cat report"), "result\n");
    },
  );

  await t.test(
    "cp preserves owners only with -a",
    { skip: process.getuid?.() !== 0 && "needs root" },
    async (t) => {
      await stdoutOf("touch own; chown 1234567:7 own; skein cp own web:/a; skein cp -a own web:/b");
      t.equal(await stdoutOf("skein exec web stat -c %u:%g /a /b"), "0:0\n1234567:7\n");
      t.equal(
        await stdoutOf("skein cp -q web:/b a; skein cp -qa web:/b b; stat -c %u a b"),
        "0\n1234567\n",
      );
    },
  );

  await t.test("an impossible copy fails with its reason", async (t) => {
    const refusals = {
      "web:/nothing .": [6, /No such file or folder: web\.1:\/nothing/],
      "site web:/no/folder": [6, /no folder web\.1:\/no\. Create it first/],
      "site web:/www/index.html": [7, /is a file, and cannot be replaced by the folder site/],
      "site web:/www/index.html/a": [1, /not a directory/],
      "site web:/dev/shm": [2, /\/dev is an in-memory filesystem/],
      "pod:/scratch/a .": [2, /\/scratch is an in-memory filesystem/],
      // Docker 20.10 reports this as its own failure, and later versions as an invalid request.
      "site pod:/": [/^[12]$/, /read-only/],
      "plain:/etc/hosts .": [2, /plain process, which uses the file system of its host/],
      "web:/a bare:/a": [2, /must be a path in a task/],
    };
    for (const [args, [status, stderr]] of Object.entries(refusals)) {
      t.match(await runShell(`skein cp ${args}`), { status, stderr }, args);
    }
  });

  /** Forwards until the test ends, and returns the chosen local ports. */
  async function forward(t: Test, line: string) {
    const child = spawn(skein, [...line.split(" ").slice(1)], { env: { ...process.env, ...env } });
    const ended = once(child, "close");
    let errorOutput = "";
    child.stderr.on("data", (chunk) => {
      errorOutput += chunk;
    });
    const stop = async () => {
      child.kill("SIGINT");
      return { status: (await ended)[0], errorOutput };
    };
    t.teardown(stop);
    const ports: number[] = [];
    for await (const outputLine of createInterface(child.stdout)) {
      const port = /^Forwarding from 127\.0\.0\.1:(\d+) -> \d+$/.exec(outputLine)?.[1];
      if (port !== undefined && ports.push(Number(port)) === line.split(" :").length - 1) break;
    }
    return { ports, stop };
  }
  const get = (port = 0) => request({ host: "127.0.0.1", port });

  await t.test(
    "port-forward reaches any port with concurrent clients, and follows a replaced task",
    async (t) => {
      const { ports, stop } = await forward(t, "skein port-forward web :80 :81 :7 :9");
      const [open, inner, counting, closed] = ports;
      const pages = await Promise.all(Array.from({ length: 20 }, () => get(open)));
      const first = pages[0];
      t.match([...new Set(pages)].join(), /^[0-9a-f]{12}$/);
      if (process.getuid?.() === 0)
        t.equal(await get(inner), first, "a port on the container's loopback");
      const socket = connect({ port: counting ?? 0, host: "127.0.0.1", allowHalfOpen: true });
      t.equal(
        await text(socket.end(Buffer.alloc(5_000_000))),
        "5000000\n",
        "the response follows the client's half-close",
      );
      await t.rejects(get(closed), { code: "ECONNRESET" });

      await stdoutOf("skein restart web");
      await one.until(
        "another task responds",
        60_000,
        async () => (await get(open).catch(() => first)) !== first,
      );
      t.match(await stop(), {
        status: 130,
        errorOutput:
          /Nothing listens on port 9 of web\.1\. Check .*\n(?:.*\n)*switched to web\.\d on n1\n/,
      });
    },
  );

  await t.test(
    "port-forward reaches only a process's own ports, and supports a server's half-close",
    async (t) => {
      const { ports } = await forward(
        t,
        "skein port-forward --address 127.0.0.1 svc/plain :80 :7946",
      );
      const [own = 0, daemons] = ports;
      const openSocket = () => connect({ port: own, host: "127.0.0.1", allowHalfOpen: true });
      const socket = openSocket();
      t.equal((await Array.fromAsync(socket.iterator({ destroyOnReturn: false }))).join(""), "0");
      await once(socket.end("late"), "close");
      await one.until(
        "the server has received the data",
        30_000,
        async () => (await text(openSocket())) === "4",
      );
      await t.rejects(get(daemons), { code: "ECONNRESET" }, "other ports of its host are refused");
      t.match(await runShell(`skein port-forward plain ${own}:80`), {
        status: 7,
        stderr: /is already in use/,
      });
    },
  );
});
