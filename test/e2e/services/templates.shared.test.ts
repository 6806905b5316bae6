import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { docker, testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { whyNoNode } from "../one-node.ts";
import { useSharedNode } from "../shared-node.ts";

const compose = `name: kinds
x-brief: &brief
  image: ${testImage}
  command: [sleep, "600"]
  stop_signal: KILL
services:
  peer:
    <<: *brief
    container_name: member
    hostname: "{{.Node.Hostname}}-{{.Task.Slot}}"
    environment: {STAGE: $STAGE, SERVICE: "{{.Service.Name}}", TAG: "{{.ID}}"}
    tmpfs: ["/slot-{{.Task.Slot}}"]
    deploy: {replicas: 2, update_config: {parallelism: 0, monitor: 0s}}
  main: {<<: *brief, command: [sleep, "601"], deploy: {update_config: {monitor: 0s}}}
  guest:
    <<: *brief
    network_mode: service:main
    pid: service:main
    security_opt: ["seccomp=./profile.json"]
`;
const profile = {
  defaultAction: "SCMP_ACT_ALLOW",
  syscalls: [{ names: ["mkdir", "mkdirat"], action: "SCMP_ACT_ERRNO" }],
};

t.test(
  "templates and variables on the real engine",
  { skip: await whyNoNode(), timeout: 180_000 },
  async (t) => {
    const directory = shortDirectory(t);
    await using one = await useSharedNode();
    const write = (name: string, text: string) => {
      writeFileSync(join(directory, name), text);
      return join(directory, name);
    };
    const file = write("compose.yaml", compose);
    write("profile.json", JSON.stringify(profile, undefined, 2));
    const up = async (stage: string) => {
      const values = write(`${stage}.env`, `STAGE=${stage}`);
      const { status, stderr } = await one.node.skein("up", "-f", file, "--env-file", values);
      t.equal(status, 0, stderr);
    };
    const inPeers = async (line: string) => {
      const tasks = await one.node.json<TaskView[]>("ps", "peer");
      const running = tasks.filter(({ desired }) => desired === "running");
      const outputs = running.map(({ containerId }) =>
        docker("exec", `${containerId}`, "sh", "-c", line),
      );
      return (await Promise.all(outputs)).sort();
    };
    await up("staging");

    await t.test("Swarm templates and container names are expanded per task", async (t) => {
      t.strictSame(await inPeers("echo $HOSTNAME $SERVICE $TAG /slot-*"), [
        "n1-1 kinds_peer {{.ID}} /slot-1",
        "n1-2 kinds_peer {{.ID}} /slot-2",
      ]);
      t.match((await one.node.skein("ps", "peer")).stdout, "peer.2 (member-2)");
    });

    await t.test(
      "a sidecar sees the processes of its pod, under its seccomp profile",
      async (t) => {
        const [pod] = await one.node.json<TaskView[]>("ps", "main");
        const guest = `${pod?.containers.at(-1)?.containerId}`;
        t.match(await docker("exec", guest, "cat", "/proc/1/cmdline"), "601");
        await t.rejects(docker("exec", guest, "mkdir", "/new"), /not permitted/);
      },
    );

    await t.test("the same file gives other values with another --env-file", async (t) => {
      t.strictSame(await inPeers("echo $STAGE"), ["staging", "staging"]);
      await up("production");
      t.strictSame(await inPeers("echo $STAGE"), ["production", "production"]);
    });
  },
);
