import type { Command } from "commander";
import { client } from "../client-command.ts";
import { files, text } from "./arguments.ts";

const load = {
  convert: () => import("../commands/deploy/convert.ts"),
  manifest: () => import("../commands/deploy/manifest.ts"),
};

/** Declares `skein config`, `lint`, `convert` and `export`. Only `export` needs a daemon. */
export function addManifests(program: Command): void {
  client(
    files(program.command("config").description("show the merged Compose files"))
      .option("--format <FORM>", "yaml or json")
      .option("-q, --quiet", "only validate")
      .option("--services", "only the names of the services")
      .option("--images", "only the images")
      .option("--schema", "the JSON Schema of a manifest, for editors"),
    async (session, _, options) => (await load.manifest()).config(session, options),
  );
  client(
    files(program.command("lint").description("warn about likely mistakes in a Compose file"))
      .option("--strict", "exit with 1 if there is a warning")
      .option("--all", "also show advice, such as on limits, and harmless keys without effect"),
    async (session, _, options) => (await load.manifest()).lint(session, options),
  );
  client(
    files(program.command("convert").description("convert Traefik labels to x-ingress")).option(
      "--write",
      "change the file, instead of printing it",
    ),
    async (session, _, options) => (await load.convert()).convert(session, options),
  );
  client(
    program
      .command("export")
      .description("print a deployed namespace as a Compose file")
      .argument("[NAMESPACE]")
      .option("--format <FORM>", "yaml or json"),
    async (session, [namespace], options) =>
      (await load.manifest()).exportManifest(session, text(namespace), options),
  );
}
