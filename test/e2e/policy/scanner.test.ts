import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { startRegistryCluster, whyNoCluster } from "./registry-cluster.ts";

const options = { skip: whyNoCluster("trivy", "jq") ?? false, timeout: 900_000 };
const example = join(import.meta.dirname, "../../../examples/trivy-scanner.sh");
/** Only has the form of a GitHub token. */
const fakeToken = `ghp_${"Fake01".repeat(6)}`;
const accepted = { status: 0 };

/** Responds with the content of a file, given the right token. */
const httpScanner = `http.createServer((request, response) => {
  response.statusCode = request.headers.authorization === "Bearer letmein" ? 200 : 401;
  response.end(fs.readFileSync(process.argv[1]));
}).listen(9000, () => fs.writeFileSync(process.argv[2], String(process.pid)))`;

t.test(
  "a scanner refuses images, rescans what runs, and never blocks healing",
  options,
  async (t) => {
    const { kube, at, attempt, run, push, up, writeContext, untilAlert } =
      await startRegistryCluster(t, 3);
    const { hosts, watch } = kube;
    const [clean, next] = [await push("clean"), await push("next")];
    const leaky = await push("leaky", `GITHUB_TOKEN=${fakeToken}\n`);

    await t.test("a node that lacks the program is named", async (t) => {
      await run(1, "skein policy set scan --scanner /no/scanner");
      t.match(
        (await up(2, "shop", { image: clean })).stderr,
        /missing or not executable on m\d\. Install/,
      );
      await untilAlert(2, /node\/m3:node_warning[^}]*needs \/no\/scanner/);
    });

    await t.test(
      "Trivy finds a planted secret offline, in the registry and in a build",
      async (t) => {
        await run(1, `skein policy set scan --scanner '${example} --scanners secret'`);
        for (const web of [{ image: leaky }, { build: "app" }]) {
          const result = await up(2, "leaky", web);
          t.match(result, {
            status: /[1-9]/,
            stderr: /refuses .*GitHub Personal Access Token in \/settings.env/,
          });
          t.notMatch(result.stderr, fakeToken);
        }
        t.strictSame(watch.allContainers(), []);
        writeContext("nothing secret");
        t.match(await up(2, "shop", { build: "app" }), accepted);
        t.match(await up(3, "shop", { image: clean }), accepted);
      },
    );

    await t.test("a rescan by an HTTP scanner raises an alert on every node", async (t) => {
      const respond = (allow: boolean) =>
        writeFileSync(at("verdict"), JSON.stringify({ allow, reasons: ["CVE-2099-1"] }));
      respond(true);
      hosts.spawn(1, [process.execPath, "-e", httpScanner, at("verdict"), at("pid")], {
        logFile: at("scanner.log"),
      });
      await run(1, "until [ -s pid ]; do sleep 0.1; done; echo letmein > token");
      await run(
        1,
        `skein policy set scan --scanner http://${hosts.address(1)}:9000/ --scanner-token-file token --rescan 2s`,
      );
      respond(false);
      for (const number of kube.targets) await untilAlert(number, /image_denied[^}]*CVE-2099-1/);
      respond(true);
      await untilAlert(2, /image_denied/, false);
      t.match(await up(2, "shop", { image: next }), accepted);
    });

    await t.test("without the scanner and the leader, only new images are blocked", async (t) => {
      await run(1, "kill $(cat pid)");
      const leader = await watch.leader(1);
      const others = kube.targets.filter((number) => number !== leader);
      const [first = 0, second = 0] = others;
      await run(first, "skein scale shop/web=3");
      await hosts.signalDaemon(leader, "SIGKILL");
      await watch.until(
        "the lost task is replaced",
        90_000,
        () => watch.allContainers(others).length === 3,
      );
      await untilAlert(first, /image_check_failed/);
      t.match(await attempt(second, "skein rollback shop/web --detach"), accepted);
      t.match((await up(first, "shop", { image: leaky })).stderr, /refuses .*ECONNREFUSED/);
      t.match(
        await up(first, "shop", { image: next, environment: { A: "1" } }, "--no-wait"),
        accepted,
      );
    });
  },
);
