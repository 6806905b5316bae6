import type { Command } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { addManifestFlags, collect, stringList, yesFlag } from "./arguments.ts";

const load = {
  build: () => import("../commands/images/build.ts"),
  image: () => import("../commands/images/image.ts"),
  pull: () => import("../commands/images/pull.ts"),
};

/** Declares `skein build`, `pull` and `image`. */
export function addImageCommands(program: Command): void {
  clientAction(
    addManifestFlags(
      program.command("build").description("build the images of a Compose file on this host"),
    )
      .argument("[SERVICE...]")
      .option("--build-arg <NAME[=VALUE]>", "a value for ARG; repeatable", collect)
      .option("--no-cache", "do not use the build cache")
      .option("--pull", "always pull base images")
      .option("-q, --quiet", "show build output only on failure"),
    async (session, [names], options) =>
      (await load.build()).build(session, stringList(names), options),
  );
  clientAction(
    addManifestFlags(
      program.command("pull").description("check for newer images; exits with 10 if there are any"),
    )
      .argument("[SERVICE...]")
      .option("--ignore-pull-failures", "do not fail if a registry cannot be queried"),
    async (session, [names], options) =>
      (await load.pull()).pull(session, stringList(names), options),
  );
  const image = program.command("image").description("list, distribute and prune images");
  clientAction(
    image.command("ls").description("list the images of services, and their nodes"),
    async (session) => (await load.image()).listImages(session),
  );
  clientAction(
    image
      .command("push")
      .description("distribute an image to all nodes, without a registry")
      .argument("<IMAGE>")
      .option("--to <NODE>", "only to this node; repeatable", collect),
    async (session, [name], options) =>
      (await load.image()).pushImage(session, String(name), options),
  );
  clusterWideAction(
    image
      .command("prune")
      .description("remove the images that Skein fetched or built and no service or rollback needs")
      .option("--dry-run", "only show what would be removed")
      .option(...yesFlag),
    async (session, _, options) => (await load.image()).pruneImages(session, options),
  );
}
