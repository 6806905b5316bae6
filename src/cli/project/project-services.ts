import type { ServiceView } from "../../api/contract/index.ts";
import { CliError } from "../session/cli-error.ts";
import { confirm } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import { serviceNamesOf } from "../session/sidecars.ts";
import { suggestParentProject } from "./default-files.ts";
import type { ManifestFlags } from "./manifest-files.ts";

/** Lists the services that a command without names acts on: the project's, never the cluster's. */
export async function listProjectServices(
  session: Session,
  action: string,
): Promise<{ readonly namespace: string; readonly all: readonly ServiceView[] }> {
  const namespace = await session.project?.();
  if (namespace === undefined) {
    throw new CliError(
      "usage",
      `There is no Compose file here.${suggestParentProject(session.workingDirectory)} Name the services to ${action}, or their namespace with -n. See: skein ls`,
    );
  }
  if (session.namespace === undefined)
    await (await import("./project.ts")).checkProjectCluster(session, {});
  const all = await session.client.call("listServices", {
    query: { namespace },
    signal: session.signal,
  });
  return { namespace, all };
}

/** Selects the project's services that `restart`, `stop` or `start` applies to. */
export async function selectControllableServices(
  session: Session,
  action: "restart" | "stop" | "start",
  flags: ManifestFlags,
): Promise<readonly ServiceView[]> {
  const { namespace, all } = await listProjectServices(session, action);
  const chosen: ServiceView[] = [];
  for (const service of await limitToFile(session, flags, all)) {
    const key = `${namespace}/${service.name}`;
    if (action === "stop" && service.spec.schedule !== undefined) {
      session.note(
        `notice: the schedule of ${key} is unchanged. To suspend it: skein cron suspend ${key}\n`,
      );
    } else if (action !== "stop" && service.release?.isLeftOut) {
      session.note(
        `notice: ${key} stays stopped, because the project went back to a release without it. The next deploy starts it.\n`,
      );
    } else if (action === "restart" && service.spec.isStopped) {
      session.note(`notice: ${key} stays stopped. To run it: skein start ${key}\n`);
    } else if (service.job === null) chosen.push(service);
  }
  if (chosen.length > 0) return chosen;
  throw new CliError(
    "not_found",
    `Namespace "${namespace}" has nothing to ${action}. See: skein ls`,
  );
}

/**
 * Keeps the services that the Compose file has in any profile, since several files may share a
 * namespace. Without a file, keeps all. Only the names are read, so no variable has to be set.
 */
export async function limitToFile(
  session: Session,
  flags: ManifestFlags,
  deployed: readonly ServiceView[],
): Promise<readonly ServiceView[]> {
  const { hasProjectFile } = await import("./project.ts");
  if (!(await hasProjectFile(session, flags))) return deployed;
  const { readServiceNames } = await import("./manifest-files.ts");
  const declared = await readServiceNames(session, flags);
  if (declared === undefined) return deployed;
  const isDeclared = (service: ServiceView) =>
    serviceNamesOf(service).some((name) => declared.includes(name));
  const others = deployed
    .filter((service) => !isDeclared(service) && service.job === null)
    .map(({ namespace, name }) => `${namespace}/${name}`);
  if (others.length > 0)
    session.note(`notice: not in the file, and left unchanged: ${others.join(", ")}\n`);
  return deployed.filter(isDeclared);
}

/**
 * Returns this folder's project if it is deployed. Undefined in scripts, whose results must not
 * depend on the folder.
 */
export async function findInteractiveProject(session: Session): Promise<string | undefined> {
  const { client, signal, ask, output } = session;
  const namespace = ask === undefined || output === "json" ? undefined : await session.project?.();
  if (namespace === undefined) return undefined;
  const services = await client.call("listServices", { query: { namespace }, signal });
  return services.length === 0 ? undefined : namespace;
}

/**
 * Warns if the image given to `run` is also a service name, which Compose's `run` would take. Many
 * services are named after their image, so this asks instead of failing.
 */
export async function noteServiceAsImage(session: Session, image: string): Promise<void> {
  if (/[:/@]/.test(image)) return;
  const query = { namespace: session.namespace };
  const services = await session.client.call("listServices", { query, signal: session.signal });
  const sameName = services.filter(({ name }) => name === image);
  const inFile = await session.projectWith?.(image);
  const project = inFile ?? (sameName.length === 0 ? undefined : await session.project?.());
  const own = sameName.find(({ namespace }) => namespace === project);
  if (own === undefined && inFile === undefined)
    return noteOtherProjectService(session, sameName, image);
  const instead = inFile ? " To run the service of the file, use once instead of run." : "";
  session.note(`notice: "${image}" is treated as an image, not as the service.${instead}\n`);
  if (own !== undefined && hasImage(own, image)) return;
  await confirm(session, { question: `Pull and run the image "${image}"?` });
}

function noteOtherProjectService(
  { note }: Session,
  sameName: readonly ServiceView[],
  image: string,
): void {
  const [other] = sameName;
  if (other === undefined || sameName.some((each) => hasImage(each, image))) return;
  note(
    `notice: "${image}" is treated as an image, not as the service ${other.namespace}/${image}. To run that, use once instead of run, in its project's folder.\n`,
  );
}

function hasImage(service: ServiceView, name: string): boolean {
  return service.image.split(/[:@]/)[0] === name;
}
