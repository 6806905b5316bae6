import type { ServiceView } from "../../api/contract/index.ts";
import { CliError } from "../session/cli-error.ts";
import { confirm } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import { aboveText } from "./usual-files.ts";

/** What a command means without a name: the project, never the cluster. */
export async function servicesOfProject(
  session: Session,
  action: string,
): Promise<{ readonly namespace: string; readonly all: readonly ServiceView[] }> {
  const namespace = await session.project?.();
  if (namespace === undefined) {
    throw new CliError(
      "usage",
      `There is no Compose file here.${aboveText(session.workingDirectory)} Name the services to ${action}, or their namespace with -n. See: skein ls`,
    );
  }
  if (session.namespace === undefined)
    await (await import("./project.ts")).checkClusterOfProject(session, {});
  const all = await session.client.call("listServices", {
    query: { namespace },
    signal: session.signal,
  });
  return { namespace, all };
}

/** Those of the project that `restart`, `stop` and `start` are for. */
export async function servicesToSteer(
  session: Session,
  action: "restart" | "stop" | "start",
): Promise<readonly ServiceView[]> {
  const { namespace, all } = await servicesOfProject(session, action);
  const chosen: ServiceView[] = [];
  for (const service of all) {
    const key = `${namespace}/${service.name}`;
    if (action === "stop" && service.spec.schedule !== undefined) {
      session.note(
        `notice: the schedule of ${key} is left as it is. To halt it: skein cron suspend ${key}\n`,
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

/** The project of this folder, if it runs. Not for a script, which gets the same wherever it stands. */
export async function projectAtTerminal(session: Session): Promise<string | undefined> {
  const { client, signal, ask, output } = session;
  const namespace = ask === undefined || output === "json" ? undefined : await session.project?.();
  if (namespace === undefined) return undefined;
  const services = await client.call("listServices", { query: { namespace }, signal });
  return services.length === 0 ? undefined : namespace;
}

/** Compose's `run` takes a service. Many are called as their image is, so this is no error: a person is asked. */
export async function noteServiceAsImage(session: Session, image: string): Promise<void> {
  if (/[:/@]/.test(image)) return;
  const query = { namespace: session.namespace };
  const services = await session.client.call("listServices", { query, signal: session.signal });
  const namesakes = services.filter(({ name }) => name === image);
  const inFile = await session.projectWith?.(image);
  const project = inFile ?? (namesakes.length === 0 ? undefined : await session.project?.());
  const own = namesakes.find(({ namespace }) => namespace === project);
  if (own === undefined && inFile === undefined) return noteNamesake(session, namesakes, image);
  const instead = inFile ? " For the service of the file, type once in the place of run." : "";
  session.note(`notice: "${image}" is taken for an image, not for the service.${instead}\n`);
  if (own !== undefined && hasImage(own, image)) return;
  await confirm(session, { question: `Fetch and run an image that is called "${image}"?` });
}

function noteNamesake({ note }: Session, namesakes: readonly ServiceView[], image: string): void {
  const [other] = namesakes;
  if (other === undefined || namesakes.some((each) => hasImage(each, image))) return;
  note(
    `notice: "${image}" is taken for an image, not for the service ${other.namespace}/${image}. For that, type once in the place of run, in the folder of its file.\n`,
  );
}

function hasImage(service: ServiceView, name: string): boolean {
  return service.image.split(/[:@]/)[0] === name;
}
