// Follows the README's installation and its first deploy, from a workstation like a Mac.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../../scripts/run.ts";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { addForeignWorkstation, typeCommand } from "./foreign-workstation.ts";
import { grantLogin, notAmd64 } from "./workstation.ts";

const options = { skip: notLong ?? debianHostPackagesMissing() ?? notAmd64, timeout: 900_000 };
t.setTimeout(options.timeout);

const readme = readFileSync(join(root, "README.md"), "utf8");

/** The test image has no site. Like the official image, this one serves nginx's welcome page. */
const nginxDockerfile = `FROM skein-test/nginx:1
RUN echo 'server { listen 80; root /usr/share/nginx/html; }' >/etc/nginx/conf.d/default.conf`;

function findBlock(text: string): string {
  const blocks = [...readme.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code = ""]) => code);
  const block = blocks.find((code) => code.includes(text));
  if (block === undefined) throw new Error(`The README has no code block with "${text}".`);
  return block;
}

t.test("the README's commands create a cluster and serve its example", options, async (t) => {
  await using pool = new DebianHosts("server", { privateMtu: 1280 });
  const [workstation, ...servers] = await Promise.all([
    addForeignWorkstation(pool, shortDirectory(t)),
    ...["n1", "n2", "n3"].map((name) => pool.add(name)),
  ]);
  for (const server of servers) {
    const address = pool.privateAddressOf(server);
    await grantLogin(workstation, server, server.name, address);
    await workstation.must(`echo ${address} ${server.name} >>/etc/hosts`);
    // The hosts reach no registry, so they get an image built from Debian's packages.
    await server.loadImage("skein-test/nginx:1");
    await server.must(`echo ${shellQuote(nginxDockerfile)} | docker build --tag nginx -`);
  }
  await typeCommand(workstation, `printf %s ${shellQuote(findBlock("services:"))} >compose.yaml`);

  const lines = `${findBlock("skein node add")}${findBlock("skein up")}`.trim().split("\n");
  // The workstation has the package already: the bundler for macOS cannot run there.
  t.equal(lines.shift(), "npm pack");
  for (const line of lines) {
    const { status, stdout } = await typeCommand(workstation, line);
    t.comment(`$ ${line}\n${stdout.replaceAll("\r", "")}`);
    if (!t.equal(status, 0, line)) return;
    if (line.startsWith("curl ")) t.match(stdout, "Welcome to nginx");
    if (line.startsWith("skein status")) t.match(stdout, "No alerts");
  }
});
