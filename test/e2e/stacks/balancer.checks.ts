import { neighbour } from "../test-hosts.ts";
import { type Check, m1, m2, m3 } from "./stack.ts";

export const balancer: Check = async (t, stack) => {
  const expectReplicas = async (slots: readonly number[]) => {
    for (const [name, node] of Object.entries({ m1, m2, m3 })) {
      // The proxy keeps port 80 even in mode host, so its address follows the client's.
      const lines = slots.map((slot) => `Hello ${neighbour.address}.* from web${slot} by ${name}`);
      await stack.expectOutput(`curl '${node}/[1-10]' | sort -u`, new RegExp(lines.join("\n")));
    }
  };
  await stack.up();
  await expectReplicas([1, 2, 3]);

  stack.edit("site.conf", "listen", "lisen");
  await t.rejects(stack.up(), /lisen/, "an invalid config fails with the error from nginx");
  await expectReplicas([1, 2, 3]);

  // The config has been rolled back too: a new task starts.
  await stack.skein("scale", "web=4");
  await expectReplicas([1, 2, 3, 4]);
};
