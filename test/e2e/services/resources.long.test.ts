import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? false;

t.test(
  "the generic resources of a real engine are allocated to tasks",
  { skip, timeout: 300_000 },
  async (t) => {
    await using hosts = await TestHosts.start(1);
    const watch = new ClusterObserver(t, hosts, [1]);
    const settings = hosts.pathOf(1, "/etc/docker/daemon.json");
    const resources = { "node-generic-resources": ["gpu=left", "gpu=right", "license=9"] };
    writeFileSync(
      settings,
      JSON.stringify({ ...JSON.parse(readFileSync(settings, "utf8")), ...resources }),
    );
    await hosts.restartEngine(1);
    await watch.startCluster();

    const file = join(shortDirectory(t), "compose.yaml");
    const reservations = ["gpu", "license"].map((kind) => ({
      discrete_resource_spec: { kind, value: 1 },
    }));
    const deploy = {
      replicas: 3,
      resources: { reservations: { generic_resources: reservations } },
    };
    writeFileSync(
      file,
      JSON.stringify({ name: "shop", services: { web: { image: "skein-test/web:1", deploy } } }),
    );
    await hosts.skein(1, "up", "--no-wait", "-f", file);
    await watch.until("two run", 60_000, () => watch.allContainers().length === 2);
    const given = watch
      .allContainers()
      .map(
        (id) =>
          hosts.docker(
            1,
            "exec",
            id,
            "sh",
            "-c",
            "echo $DOCKER_RESOURCE_GPU $DOCKER_RESOURCE_LICENSE",
          ).stdout,
      );
    t.strictSame(given.sort(), ["left 1\n", "right 1\n"]);
    t.match((await hosts.skein(1, "why", "web")).stdout, "1 gpu needed, 0 of 2 free");
  },
);
