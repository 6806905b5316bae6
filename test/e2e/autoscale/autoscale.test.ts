import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { EventView, ServiceView } from "../../../src/api/contract/index.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { isLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, whyNoNode } from "../one-node.ts";

const skip = await whyNoNode();
const address = "127.0.165.1";
const example = readFileSync(
  new URL("../../../examples/autoscaling.yaml", import.meta.url),
  "utf8",
);

t.test("autoscaling on the real engine", { skip, timeout: 600_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, address);
  const { node } = one;
  const output = async (...args: readonly string[]) => {
    const { stdout, stderr } = await node.skein(...args, "-n", "kinds");
    return stdout + stderr;
  };
  const until = (name: string, predicate: (service: ServiceView) => unknown) =>
    one.until(`${name}: ${predicate}`, 120_000, async () => {
      const services = (await node.get<ServiceView[]>("/v1/services")) ?? [];
      return services.some((each) => each.name === name && predicate(each));
    });
  const eventMessage = async (reason: string) => {
    const response = await node.get<{ events: EventView[] }>("/v1/events?limit=1000");
    return response?.events.find((each) => each.reason === reason)?.message;
  };
  const file = join(directory, "example.yaml");
  writeFileSync(file, example.replace("busybox", testImage));
  writeFileSync(join(directory, ".env"), "IDLE=1s");
  const busy = {
    ...shell("while :; do :; done"),
    init: true,
    cpus: "0.05",
    "x-autoscale": { max: 2, cpu: "10%", window: "1s" },
  };
  await Promise.all([output("up", "--no-wait", "-f", file), one.up({ busy }, "--no-wait")]);

  await t.test("a CPU-bound service scales up", { timeout: 600_000 }, async (t) => {
    await until("busy", ({ running }) => running === 2);
    t.match(
      await eventMessage("ServiceScaled"),
      /^1 -> 2 replicas. Average over 1s: .* \(0.005 CPUs per replica/,
    );
  });

  await t.test(
    "the example scales to zero, which is not reported as a failure",
    { timeout: 600_000 },
    async (t) => {
      await until("web", ({ isAsleep, stopping }) => isAsleep && stopping === 0);
      t.equal(await eventMessage("ServiceAsleep"), "1 -> 0 replicas. Idle for 1s.");
      t.match(await output("ls"), /2\/2 \(auto 1-2\).*0\/0 \(asleep\)/s);
      t.match(await output("status"), /services +2, 1 asleep\n/);
      t.match(
        await output("why", "busy"),
        /rule +From 1 to 2 .*because +Average over 1s.*now +Average over 1s/s,
      );
      t.match(
        await output("plan", "--load", "web=70"),
        /4 replicas for 70 concurrent requests.*0 -> 4 tasks/s,
      );
      t.match(await output("plan", "--load", "web=much"), "is not a load. Write");
    },
  );

  await t.test("requests wake it, and all get a response", { timeout: 600_000 }, async (t) => {
    const request = async () => {
      const response = await fetch(`http://${address}:8165/`);
      return `${response.status} ${await response.text()}`;
    };
    const responses = await Promise.all(Array.from({ length: isLong ? 500 : 8 }, request));
    t.strictSame(
      responses.filter((each) => !/^200 \S+\n$/.test(each)),
      [],
    );
    t.equal(await eventMessage("ServiceWoken"), "0 -> 1 replica. Woken by a request on n1.");
  });
});
