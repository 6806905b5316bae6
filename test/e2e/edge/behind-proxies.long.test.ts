import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { Machines, machinesUnavailable, neighbour } from "../machines.ts";
import { Watch } from "../watch.ts";

const skip = notLong ?? machinesUnavailable() ?? longPackagesMissing() ?? false;
const timeout = 240_000;
const numbers = [1, 2];
const root = join(import.meta.dirname, "../../..");
const page = readFileSync(join(root, "docs/how-to/run-behind-a-proxy.md"), "utf8");
const blockOf = (language: string) => page.split(`\`\`\`${language}\n`)[1]?.split("```")[0] ?? "";

t.setTimeout(timeout);
t.test(
  "two nodes work behind the nginx and HAProxy configurations in the manual",
  { skip, timeout },
  async (t) => {
    const directory = shortDirectory(t);
    const file = (name: string, text: string) => {
      writeFileSync(join(directory, name), text);
      return join(directory, name);
    };
    await using machines = await Machines.start(numbers.length);
    const watch = new Watch(t, machines, numbers);
    const flags = [`--trusted-proxy=${neighbour.address}`, "--proxy-protocol=443"];
    machines.startDaemon(1, ...flags);
    await watch.until(
      "the first daemon responds",
      60_000,
      async () => (await watch.nodes(1)).length === 1,
    );
    const token = (await machines.skein(1, "token", "create")).stdout.trim();
    machines.startDaemon(2, ...flags, "--join", machines.address(1), "--token", token);
    await watch.until("both nodes are ready", 60_000, () => watch.seesAllReady(2));
    const up = (name: string) =>
      machines.skein(
        1,
        "up",
        "-f",
        join(root, "examples", name),
        "--env-file",
        file("env", "IMAGE=skein-test/web:1"),
      );
    t.match((await up("run-behind-a-proxy.yaml")).stdout, /app: https:\/\/app\.localhost\n$/);

    const authority = await makeAuthority();
    const { chainPem, keyPem } = await authority.issueFor("app.localhost");
    const roots = file(
      "roots",
      `${authority.pem}\n${(await machines.skein(1, "ca", "--pem")).stdout}`,
    );
    /** Returns body and status for a client that spoofs its forwarding headers. */
    async function ask(from: number, by: string, url: string): Promise<string> {
      const claims = ["-HX-Forwarded-For: 192.0.2.66", "-HX-Forwarded-Proto: https"];
      const way = ["--noproxy", "*", "--cacert", roots, "--connect-to", `::${by}:`];
      const argv = ["curl", "-sm8", "-w", " %{http_code}", ...way, ...claims, url];
      return (await machines.execAsync(from, argv)).stdout;
    }
    async function behind(...argv: readonly string[]): Promise<void> {
      const front = machines.open(neighbour.number, argv);
      const seen = (from: number) => ask(from, neighbour.address, "https://app.localhost/");
      await watch.until(`${argv[0]} responds`, 30_000, async () => (await seen(1)).endsWith("200"));
      // The front proxy alternates between the nodes.
      for (const from of [1, 1, 2, 2])
        t.equal(await seen(from), `${machines.address(from)} 200`, `through ${argv[0]}`);
      front.kill();
      await once(front, "exit");
    }

    file("app.crt", chainPem);
    file("app.key", keyPem);
    const nginx = `daemon off; master_process off; pid ${directory}/pid; events {} http { access_log off; ${blockOf("nginx")} }`;
    await behind("nginx", "-e", "stderr", "-c", file("nginx.conf", nginx));
    await behind("haproxy", "-n", "50", "-f", file("haproxy.cfg", blockOf("haproxy")));
    t.equal(
      await ask(2, machines.address(1), "http://app.localhost/"),
      `${machines.address(2)} 301`,
      "a direct client's forwarding headers are ignored",
    );

    await t.test(
      "[F13] [F16] additional routes are served on every node",
      { timeout },
      async (t) => {
        t.match((await up("route-requests.yaml")).stdout, /^web: https:\/\/site\.localhost$/m);
        for (const by of numbers.map((number) => machines.address(number))) {
          t.equal(await ask(1, by, "http://site.localhost/"), "hello\n 200");
          t.equal(await ask(1, by, "https://site.localhost/api/orders"), "[]\n 200");
          t.match(await ask(1, by, "https://ann:wrong@site.localhost/admin/"), /401$/);
          t.equal(await ask(1, by, "https://ann:secret@site.localhost/admin/"), "admin\n 200");
        }
      },
    );
  },
);
