/** `npm run deb`: builds the Debian packages, and the tarballs for a rolling upgrade. */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../src/lib/index.ts";
import { buildAllPackages } from "./debian-package.ts";
import { root } from "./run.ts";

try {
  const { values } = parseArgs({ options: { out: { type: "string", default: "." } } });
  const { tarball, debs } = buildAllPackages(resolve(root, values.out));
  console.log([tarball, ...debs].join("\n"));
} catch (error) {
  console.error(`skein: ${messageOf(error)}`);
  process.exitCode = 2;
}
