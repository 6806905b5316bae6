import type { RecordType } from "dns-packet";
import t from "tap";
import { predictConnection } from "../../../src/features/diagnostics/network/io/predict-connection.ts";
import { resolveDnsName } from "../../../src/proxy/discovery/index.ts";
import { podsOf, webPort } from "../../model/state/objects/frontend-builders.ts";
import { dataOf, query, serve } from "./dns-fixtures.ts";
import { PodFixture } from "./pod-fixture.ts";

const zone = "shop.svc.cluster.local";
const aliases = ["example.org", "missing", `web.${zone}`];
const cluster = new PodFixture()
  .add("server", ["n1"], podsOf("web"))
  .add("store", ["n1", "n2"], podsOf("db", { subdomain: "db" }))
  .add("late", ["n1"], podsOf("late", { subdomain: "peers" }))
  .add("blog/pod", ["n1"], podsOf("pod"))
  .add("compose")
  .add("blog/compose")
  .add("edge/joined", ["n1"], {
    network: { attachments: [{ key: "k", name: "kubernetes", aliases }] },
  })
  .setStatus("store2", { health: "starting" })
  .expose("web")
  .expose("db", { isHeadless: true })
  .expose("late", { isHeadless: true })
  .expose("peers", {
    isHeadless: true,
    includesUnready: true,
    selector: { app: "late" },
    ports: [],
  })
  .expose("typo")
  .expose("wrong", { selector: { app: "web" }, ports: [{ ...webPort, target: 81 }] })
  .expose("far", { externalName: "example.org" })
  .expose("fixed", { externalName: "192.0.2.1" })
  .expose("near", { externalName: `web.${zone}` })
  .expose("loop", { externalName: `loop.${zone}` });
cluster.statuses.delete("late1");
const directory = cluster.directory();

const addressOf = (name: string) => cluster.entry(name).address;
const dashed = (name: string) => addressOf(name).replaceAll(".", "-");
const reverse = (name: string) => `${addressOf(name).split(".").reverse().join(".")}.in-addr.arpa`;
const resolve = (client: string, name: string) =>
  resolveDnsName(directory, cluster.entry(client).service, name, "198.18.0.1");

t.test("pods and Compose services resolve the frontends that they may reach", async (t) => {
  const cases = [
    ["blog/pod", `web.${zone}`, "svc:web"],
    ["blog/pod", "web.shop", "svc:web"],
    ["blog/pod", "web", "outside"],
    ["blog/pod", `compose.${zone}`, "none"],
    ["server", `compose.${zone}`, "compose"],
    ["server", `server.${zone}`, "none"],
    ["server", `main.${zone}`, "none"],
    ["server", `db.${zone}`, "store.1"],
    ["server", `db-0.db.${zone}`, "store.1"],
    ["server", `db-1.db.${zone}`, "none"],
    ["server", `late.${zone}`, "none"],
    ["server", `late-0.peers.${zone}`, "late.1"],
    ["server", `${dashed("store.1")}.db.${zone}`, "store.1"],
    ["server", `${dashed("store.2")}.shop.pod.cluster.local`, "store.2"],
    ["server", `fixed.${zone}`, "192.0.2.1"],
    ["server", `far.${zone}`, "example.org"],
    ["server", "kubernetes.default.svc.cluster.local", "198.18.0.254"],
    ["server", "kube-dns.kube-system.svc.cluster.local", "198.18.0.1"],
    ["server", `example.org.${zone}`, "none"],
    ["server", "example.org.cluster.local", "none"],
    ["server", "example.org", "outside"],
    ["server", "missing", "outside"],
    ["server", "joined.edge.svc.cluster.local", "edge/joined"],
    ["server", reverse("svc:web"), `web.${zone}`],
    ["server", reverse("store.1"), `db-0.db.${zone}`],
    ["server", reverse("blog/pod.1"), `${dashed("blog/pod.1")}.blog.pod.cluster.local`],
    ["compose", "web", "svc:web"],
    ["compose", "db-0.db", "store.1"],
    ["blog/compose", `web.${zone}`, "none"],
    ["edge/joined", "web.shop", "svc:web"],
    ["edge/joined", "web", "outside"],
  ] as const;
  for (const [client, name, expected] of cases) {
    const found = resolve(client, name);
    const addresses =
      "addresses" in found && found.addresses.map((each) => cluster.nameOf(each)).join();
    t.equal(
      addresses || ("name" in found ? found.name : found.kind),
      expected,
      `${client} asks for ${name}`,
    );
  }
});

t.test("the resolver serves SRV records, and follows aliases within the cluster", async (t) => {
  const server = await serve(t, { resolve: async (name) => resolve("server", name) });
  const ask = (name: string, type?: RecordType) => server.ask(query(`${name}.${zone}`, type));
  const srv = (name: string, port: number) => [
    { priority: 0, weight: 100, port, target: `${name}.${zone}` },
  ];
  t.strictSame(dataOf(await ask("_web._tcp.web", "SRV")), srv("web", 8));
  t.strictSame(dataOf(await ask("_web._tcp.db", "SRV")), srv("db-0.db", 80));
  t.strictSame(dataOf(await ask("peers", "SRV")), srv("late-0.peers", 0));
  t.equal((await ask("_web._udp.web", "SRV")).rcode, "NXDOMAIN");
  t.strictSame(dataOf(await ask("near")), [`web.${zone}`, addressOf("svc:web")]);
  t.equal((await ask("loop")).rcode, "NXDOMAIN");
});

t.test("why --to names the fault of a frontend", async (t) => {
  const cases = [
    ["web", 8, null, /listens on 8\/tcp on n1/],
    ["near", 8, null, /listens on 8\/tcp on n1/],
    ["web", 80, "not_listening", /only the ports 8\/tcp/],
    ["wrong", 8, "not_listening", /to the port 81, but its pods listen on 80\/tcp/],
    ["typo", 8, "no_replica", /selector is app=typo/],
    ["late", 80, "not_healthy", /No pod of Service shop\/late/],
    ["wep", 8, "unknown_name", /Did you mean "web"/],
    ["compose.blog", 80, "no_common_network", /network `kubernetes`/],
  ] as const;
  const from = cluster.entry("store").service;
  for (const [host, port, expected, text] of cases) {
    const { cause, message, remedy } = predictConnection({
      ...cluster.inputs(),
      directory,
      from,
      target: { host, port, protocol: "tcp" },
    });
    t.equal(cause, expected, host);
    t.match(`${message} ${remedy}`, text);
  }
});
