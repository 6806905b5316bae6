import { rmSync } from "node:fs";
import { type Check, m1, m2, m3 } from "./stack.ts";

export const dns: Check = async (t, stack) => {
  await stack.up();

  for (const node of [m1, m2, m3]) {
    await stack.expectOutput(`dig @${node} printer.home.test +tcp`, "10.98.0.99");
    await stack.expectOutput(`dig @${node} printer.home.test`, "10.98.0.99");
    t.equal(await stack.runClient(`dig @${node} ads.home.test`), "0.0.0.0");
  }

  rmSync(stack.path("etc-dnsmasq.d/blocked.conf"));
  await stack.up();
  await stack.expectOutput(`dig @${m2} ads.home.test`, "10.98.0.98");
};
