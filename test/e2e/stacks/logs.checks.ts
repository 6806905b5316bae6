import { type Check, m1, m2, m3 } from "./stack.ts";

export const logs: Check = async (_t, stack) => {
  await stack.up();

  for (const [name, node] of Object.entries({ m1, m2, m3 })) {
    // Each host's engine sends these to its own loopback address.
    await stack.expectOutput(`curl ${node}:8080/heartbeat.log`, `${name} is alive`);
    for (const protocol of ["udp", "tcp"]) {
      const line = `by ${protocol} to ${name}`;
      await stack.runClient(`logger --server ${node} --port 514 --${protocol} -t router ${line}`);
      await stack.expectOutput(`curl ${node}:8080/router.log`, line);
    }
  }
};
