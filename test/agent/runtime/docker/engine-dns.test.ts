import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { buildDnsSettings } from "../../../../src/agent/runtime/io/docker/container-dns.ts";
import { readEngineDns } from "../../../../src/agent/runtime/io/docker/engine-dns.ts";
import { nodeId, taskId } from "../../../../src/lib/index.ts";
import { noObservations } from "../../../../src/model/state/index.ts";
import { resolveDnsName } from "../../../../src/proxy/discovery/resolve-name.ts";
import { planRoutes } from "../../../../src/proxy/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../../builders.ts";
import { directoryOf } from "../../../proxy/discovery/discovery-fixture.ts";

const defaults = {
  dnsServers: ["192.0.2.1", "127.0.0.1"],
  dnsSearch: ["corp.test"],
  dnsOptions: ["timeout:1"],
};

t.test("DNS defaults come from the engine's command line and the file that it names", async (t) => {
  const directory = t.testdir({
    "config.json": JSON.stringify({ dns: defaults.dnsServers, "dns-opts": ["timeout:1"] }),
  });
  const args = [
    "-H",
    "fd://",
    "--dns-search=corp.test",
    "--config-file",
    join(directory, "config.json"),
  ];
  const engine = spawn("sh", ["-c", "echo; read line", "dockerd", ...args]);
  t.teardown(() => engine.kill());
  await once(engine.stdout, "data");
  writeFileSync(join(directory, "docker.pid"), String(engine.pid));
  t.strictSame(readEngineDns(join(directory, "docker.sock")), defaults);
  writeFileSync(join(directory, "config.json"), "{");
  t.equal(readEngineDns(join(directory, "docker.sock")).dnsServers, undefined);
});

t.test(
  "a container gets the engine's search domains and options unless it has its own",
  async (t) => {
    const discovery = {
      resolver: "198.18.0.1",
      clientDomain: "t1.task.cluster.local",
      address: undefined,
    };
    const settings = (engine: object) =>
      buildDnsSettings(
        { taskId: taskId("t1"), name: "a", labels: {}, discovery, template: template({ engine }) },
        "bridge",
        defaults,
      );
    const Dns = [discovery.resolver];
    t.strictSame(settings({}), {
      Dns,
      DnsSearch: ["corp.test"],
      DnsOptions: ["timeout:1", "ndots:0"],
    });
    t.strictSame(settings({ dnsSearch: ["."], dnsOptions: ["rotate"] }), {
      Dns,
      DnsSearch: ["."],
      DnsOptions: ["rotate"],
    });
  },
);

t.test("external names go to the engine's servers unless the service has its own", async (t) => {
  const own = serviceSpec({
    name: "own",
    template: template({ engine: { dnsServers: ["192.0.2.9"] } }),
  });
  const state = applyAll(
    [{ kind: "put_services", specs: [own, serviceSpec()], nowMs: 0 }],
    clusterOf("n1"),
  );
  const { names } = planRoutes({
    state,
    observations: noObservations,
    self: nodeId("n1"),
    ...defaults,
  });
  t.strictSame(
    names?.services.map((client) => resolveDnsName(directoryOf(names), client, "db.corp.test")),
    ["192.0.2.9", "192.0.2.1"].map((server) => ({ kind: "outside", servers: [server] })),
  );
});
