import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { bundle, collectLicences } from "./bundle.ts";
import { buildLibrary } from "./library.ts";
import { programs } from "./package.ts";
import { root } from "./run.ts";

/**
 * `npm run build`: writes the publishable bundle to `dist/`. Node.js does not strip types inside
 * node_modules, and a bundle starts in less than half the time.
 */
const directory = join(root, "dist");
await rm(directory, { recursive: true, force: true });
const { packages } = await bundle({ programs, directory });
await buildLibrary(directory);
await writeFile(join(directory, "THIRD-PARTY-LICENCES"), await collectLicences(packages));
console.error(`skein: built dist/ with the code of ${packages.length} packages`);
