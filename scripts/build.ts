import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { rolldown } from "rolldown";
import { inlineRouteIndex } from "../src/api/contract/io/inline-route-index.ts";
import { bundle, collectLicences } from "./bundle.ts";
import { generateLibraryTypes } from "./library-types.ts";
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

/**
 * Builds the client library (`import { connect } from "skein"`): one standalone file and its types.
 */
async function buildLibrary(directory: string): Promise<void> {
  const source = join(root, "src", "cli", "library");
  const olderNode = join(source, "older-node.ts");
  await using build = await rolldown({
    input: join(source, "index.ts"),
    cwd: root,
    platform: "node",
    plugins: [inlineRouteIndex],
    transform: {
      target: "node18",
      inject: {
        "Array.fromAsync": [olderNode, "fromAsync"],
        "process.getBuiltinModule": [olderNode, "getBuiltinModule"],
        "Promise.withResolvers": [olderNode, "withResolvers"],
        "Uint8Array.fromBase64": [olderNode, "fromBase64"],
      },
    },
    logLevel: "warn",
  });
  await build.write({ file: join(directory, "client.mjs"), codeSplitting: false, comments: false });
  await writeFile(
    join(directory, "client.d.mts"),
    await generateLibraryTypes(join(source, "types.ts")),
  );
}
