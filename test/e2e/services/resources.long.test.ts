import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { Machines, machinesUnavailable } from "../machines.ts";
import { Watch } from "../watch.ts";

const skip = notLong ?? machinesUnavailable() ?? false;

t.test(
  "the generic resources of a real engine are allocated to tasks",
  { skip, timeout: 300_000 },
  async (t) => {
    await using machines = await Machines.start(1);
    const watch = new Watch(t, machines, [1]);
    const settings = machines.pathOf(1, "/etc/docker/daemon.json");
    const counted = { "node-generic-resources": ["gpu=left", "gpu=right", "license=9"] };
    writeFileSync(
      settings,
      JSON.stringify({ ...JSON.parse(readFileSync(settings, "utf8")), ...counted }),
    );
    await machines.restartEngine(1);
    machines.startDaemon(1);
    await watch.until("the daemon is ready", 60_000, () => watch.seesAllReady(1));

    const file = join(shortDirectory(t), "compose.yaml");
    const wanted = ["gpu", "license"].map((kind) => ({
      discrete_resource_spec: { kind, value: 1 },
    }));
    const deploy = { replicas: 3, resources: { reservations: { generic_resources: wanted } } };
    writeFileSync(
      file,
      JSON.stringify({ name: "shop", services: { web: { image: "skein-test/web:1", deploy } } }),
    );
    await machines.skein(1, "up", "--detach", "-f", file);
    await watch.until("two run", 60_000, () => watch.allContainers().length === 2);
    const given = watch
      .allContainers()
      .map(
        (id) =>
          machines.docker(
            1,
            "exec",
            id,
            "sh",
            "-c",
            "echo $DOCKER_RESOURCE_GPU $DOCKER_RESOURCE_LICENSE",
          ).stdout,
      );
    t.strictSame(given.sort(), ["left 1\n", "right 1\n"]);
    t.match((await machines.skein(1, "why", "web")).stdout, "1 gpu needed, 0 of 2 free");
  },
);
