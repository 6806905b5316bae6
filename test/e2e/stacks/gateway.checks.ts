import { type Check, m1, m2, m3 } from "./stack.ts";

export const gateway: Check = async (t, stack) => {
  const certificate = await stack.makeCertificate("certs", "www.site.test");
  const visit = (node: string) =>
    `curl -iL --cacert ${certificate} --connect-to ::${node}: http://www.site.test`;
  const site = stack.subproject("site");
  await stack.up();
  await stack.expectOutput(`${visit(m1)} --no-fail`, "HTTP/2 502");

  t.teardown(() => site.down());
  await site.up();
  for (const node of [m1, m2, m3]) {
    await stack.expectOutput(visit(node), /301 Moved.*HTTP\/2 200.*Open on Mondays/s);
  }

  site.edit("public/hours.txt", "Mondays", "Fridays");
  await site.up();
  await stack.expectOutput(visit(m2), "Open on Fridays");
};
