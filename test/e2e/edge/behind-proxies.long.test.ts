import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { neighbour, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? longPackagesMissing() ?? false;
const timeout = 240_000;
const numbers = [1, 2];
const root = join(import.meta.dirname, "../../..");
const guide = readFileSync(join(root, "docs/how-to/public-address.md"), "utf8");
const codeBlock = (language: string) =>
  guide.split(`\`\`\`${language}\n`)[1]?.split("```")[0] ?? "";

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
    await using hosts = await TestHosts.start(numbers.length);
    const watch = new ClusterObserver(t, hosts, numbers);
    const flags = [`--trusted-proxy=${neighbour.address}`, "--proxy-protocol=443"];
    await watch.startCluster({ flags });
    const up = (name: string) =>
      hosts.skein(
        1,
        "up",
        "-f",
        join(root, "examples", name),
        "--env-file",
        file("env", "IMAGE=skein-test/web:1"),
      );
    t.match((await up("run-behind-a-proxy.yaml")).stdout, /app: https:\/\/app\.localhost$/m);

    const authority = await makeAuthority();
    const { chainPem, keyPem } = await authority.issueFor("app.localhost");
    const roots = file(
      "roots",
      `${authority.pem}\n${(await hosts.skein(1, "ca", "--pem")).stdout}`,
    );
    /** Returns body and status for a client that spoofs its forwarding headers. */
    async function curl(from: number, via: string, url: string): Promise<string> {
      const spoofed = ["-HX-Forwarded-For: 192.0.2.66", "-HX-Forwarded-Proto: https"];
      const connectFlags = ["--noproxy", "*", "--cacert", roots, "--connect-to", `::${via}:`];
      const argv = ["curl", "-sm8", "-w", " %{http_code}", ...connectFlags, ...spoofed, url];
      return (await hosts.execAsync(from, argv)).stdout;
    }
    async function checkBehind(...argv: readonly string[]): Promise<void> {
      const front = hosts.open(neighbour.number, argv);
      const seen = (from: number) => curl(from, neighbour.address, "https://app.localhost/");
      await watch.until(`${argv[0]} responds`, 30_000, async () => (await seen(1)).endsWith("200"));
      // The front proxy alternates between the nodes.
      for (const from of [1, 1, 2, 2])
        t.equal(await seen(from), `${hosts.address(from)} 200`, `through ${argv[0]}`);
      front.kill();
      await once(front, "exit");
    }

    file("app.crt", chainPem);
    file("app.key", keyPem);
    const nginx = `daemon off; master_process off; pid ${directory}/pid; events {} http { access_log off; ${codeBlock("nginx")} }`;
    await checkBehind("nginx", "-e", "stderr", "-c", file("nginx.conf", nginx));
    await checkBehind("haproxy", "-n", "50", "-f", file("haproxy.cfg", codeBlock("haproxy")));
    t.equal(
      await curl(2, hosts.address(1), "http://app.localhost/"),
      `${hosts.address(2)} 301`,
      "a direct client's forwarding headers are ignored",
    );

    await t.test("additional routes are served on every node", { timeout }, async (t) => {
      t.match((await up("route-requests.yaml")).stdout, /^web: https:\/\/site\.localhost$/m);
      for (const via of numbers.map((number) => hosts.address(number))) {
        t.equal(await curl(1, via, "http://site.localhost/"), "hello\n 200");
        t.equal(await curl(1, via, "https://site.localhost/api/orders"), "[]\n 200");
        t.match(await curl(1, via, "https://ann:wrong@site.localhost/admin/"), /401$/);
        t.equal(await curl(1, via, "https://ann:secret@site.localhost/admin/"), "admin\n 200");
      }
    });
  },
);
