import { rm } from "node:fs/promises";
import { join } from "node:path";
import { buildDist } from "./dist.ts";
import { root } from "./run.ts";

/**
 * `npm run build`: writes the publishable bundle to `dist/`. Node.js does not strip types inside
 * node_modules, and a bundle starts in less than half the time.
 */
const directory = join(root, "dist");
await rm(directory, { recursive: true, force: true });
await buildDist(directory);
console.error("skein: built dist/");
