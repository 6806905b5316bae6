import type { Command } from "commander";
import { client } from "../client-command.ts";
import { files, text } from "./arguments.ts";

const load = {
  convert: () => import("../commands/deploy/convert.ts"),
  manifest: () => import("../commands/deploy/manifest.ts"),
};

/** What is about manifests; only `export` asks a daemon. */
export function addManifests(program: Command): void {
  client(
    files(program.command("config").description("show what the Compose files say together"))
      .option("--format <FORM>", "yaml or json")
      .option("-q, --quiet", "only check")
      .option("--services", "only the names of the services")
      .option("--images", "only the images")
      .option("--schema", "the JSON Schema of a manifest, for editors"),
    async (session, _, options) => (await load.manifest()).config(session, options),
  );
  client(
    files(program.command("lint").description("warn of what is allowed, but rarely meant"))
      .option("--strict", "end with status 1 where there is a warning")
      .option("--all", "also advice, such as on limits, and what has no effect but does no harm"),
    async (session, _, options) => (await load.manifest()).lint(session, options),
  );
  client(
    files(
      program.command("convert").description("add x-ingress where Traefik's labels say the same"),
    ).option("--write", "change the file, instead of printing it"),
    async (session, _, options) => (await load.convert()).convert(session, options),
  );
  client(
    program
      .command("export")
      .description("show the Compose file of what runs in a namespace")
      .argument("[NAMESPACE]")
      .option("--format <FORM>", "yaml or json"),
    async (session, [namespace], options) =>
      (await load.manifest()).exportManifest(session, text(namespace), options),
  );
}
