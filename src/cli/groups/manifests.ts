import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { addManifestFlags, optionalString } from "./arguments.ts";

const load = {
  convert: () => import("../commands/deploy/convert.ts"),
  manifest: () => import("../commands/deploy/manifest.ts"),
};

/** Declares `skein config`, `lint`, `convert` and `export`. Only `export` needs a daemon. */
export function addManifestCommands(program: Command): void {
  clientAction(
    addManifestFlags(program.command("config").description("show the merged Compose files"))
      .option("--format <FORM>", "yaml or json")
      .option("-q, --quiet", "only validate")
      .option("--services", "only the names of the services")
      .option("--images", "only the images")
      .option("--schema", "the JSON Schema of a manifest, for editors"),
    async (session, _, options) => (await load.manifest()).config(session, options),
  );
  clientAction(
    addManifestFlags(
      program.command("lint").description("warn about likely mistakes in a Compose file"),
    )
      .option("--strict", "exit with 1 if there is a warning, except about a database port")
      .option("--all", "also show advice, such as on limits, and harmless keys without effect"),
    async (session, _, options) => (await load.manifest()).lint(session, options),
  );
  clientAction(
    addManifestFlags(
      program.command("convert").description("convert Traefik labels to x-ingress"),
    ).option("--write", "change the file, instead of printing it"),
    async (session, _, options) => (await load.convert()).convert(session, options),
  );
  clientAction(
    program
      .command("export")
      .description("print a deployed namespace as a Compose file")
      .argument("[NAMESPACE]")
      .option("--format <FORM>", "yaml or json"),
    async (session, [namespace], options) =>
      (await load.manifest()).exportManifest(session, optionalString(namespace), options),
  );
}
