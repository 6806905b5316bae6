import { randomBytes } from "node:crypto";
import { uploadRegistryLogins } from "../../../client/deploy/images/upload-logins.ts";
import { buildRunSpec, type RunFlags } from "../../deploy/one-off.ts";
import { warnOfPrefixedVolumes } from "../../deploy/prefixed-volumes.ts";
import { noteUnreadInput, requireTerminal } from "../../exec/exec-session.ts";
import { launchOneOff } from "../../exec/launch.ts";
import { noteServiceAsImage } from "../../project/project-services.ts";
import type { Session } from "../../session/session.ts";

const defaultNamespace = "default";
const maxNameLength = 50;

/** `skein run [-d] [--rm] [-it] IMAGE [CMD...]`: runs an image as a one-off task. */
export async function run(
  session: Session,
  image: string,
  command: readonly string[],
  options: RunFlags & { readonly registryAuth?: boolean },
): Promise<void> {
  const { detach = false, tty = false, interactive = false, rm = false } = options;
  if (tty && interactive && !detach) requireTerminal(process);
  if (!interactive && !detach) noteUnreadInput(session);
  const namespace = session.namespace ?? (await session.projectToChange?.()) ?? defaultNamespace;
  const name = options.name ?? `${deriveServiceName(image)}-${randomBytes(3).toString("hex")}`;
  const spec = await buildRunSpec(session, { image, command, name, namespace }, options);
  const submit = async () => {
    await noteServiceAsImage(session, image);
    await warnOfPrefixedVolumes(session, spec, { command: "run", mounts: options.volume });
    if (options.registryAuth !== false)
      await uploadRegistryLogins(session, { namespace, services: [spec] });
    const body = { services: [spec], dryRun: false, onlyNew: true };
    // Do not queue: the client would be gone when the quorum returns.
    const query = { queue: "false" } as const;
    const { signal } = session;
    const { notices } = await session.client.call("applyServices", { query, body, signal });
    for (const notice of notices) session.note(`warning: ${notice}\n`);
  };
  await launchOneOff(session, { namespace, name }, { detach, tty, interactive, rm, submit });
}

/** Derives a valid service name from the image name. */
function deriveServiceName(image: string): string {
  const last = image.split("@")[0]?.split("/").at(-1)?.split(":")[0] ?? "";
  const plain = last.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
  return plain.slice(0, maxNameLength).replaceAll(/^-+|-+$/g, "") || "run";
}
