import type { Command } from "commander";
import type { TaskView } from "../api/index.ts";
import { wholeService } from "./habits/table/alike.ts";
import { findService, type Session } from "./session.ts";

/** What to say instead of `message` where the name that was not found is one of a task. */
export async function aboutTask(
  session: Session,
  command: Command,
  { text, message }: { readonly text: string; readonly message: string },
): Promise<string | undefined> {
  const task = await taskCalled(session, text);
  if (task === undefined) return await aboutCompanion(session, text);
  const key = `${task.namespace}/${task.service}`;
  const full = `${task.namespace}/${task.name}`;
  if (command.registeredArguments.some((each) => /TASK|SLOT|OBJECT/.test(each.name()))) {
    return [full, task.name].includes(text) ? undefined : `${message}\nDid you mean ${full}?`;
  }
  const what = `"${text}" is a task of the service ${key}.`;
  switch (command.name()) {
    case "restart":
    case "rm":
      return `${what} ${wholeService} To replace all of its tasks: skein restart ${key}`;
    case "stop":
      return `${what} ${wholeService} To stop all of its tasks: skein stop ${key}`;
    default:
      return `${what} This command takes a service.\nDid you mean ${key}?`;
  }
}

/** The file has it as a service, and here it is a container of another one's pod. */
async function aboutCompanion(session: Session, text: string): Promise<string | undefined> {
  const { client, namespace, signal } = session;
  const services = await client.call("listServices", { query: { namespace }, signal });
  const pods = services.filter(({ spec }) =>
    spec.template.pod?.others.some(({ name }) => name === text),
  );
  if (pods.length === 0) return undefined;
  const keys = pods.map((pod) => `${pod.namespace}/${pod.name}`).join(" or ");
  return `"${text}" is a container in the pod of ${keys}, and is started and stopped with that. Name that service; logs and exec choose the container with -c ${text}.`;
}

/** Also as other tools call its container: `shop-web-1`, `shop_web_1`, `shop_web.1`, `web-1`. */
async function taskCalled(session: Session, text: string): Promise<TaskView | undefined> {
  const { client, namespace, signal } = session;
  const isIt = (name: string) => name.replace(/[_./]/g, "-") === text.replace(/[_./]/g, "-");
  const query = { namespace: text.includes("/") ? undefined : namespace };
  const tasks = await client.call("listTasks", { query, signal });
  const inFull = tasks.find((task) => isIt(`${task.namespace}/${task.name}`));
  const [first, ...others] = tasks.filter(({ name }) => isIt(name));
  if (inFull !== undefined || first === undefined) return inFull;
  const meant = await findService(session, first.service);
  return [first, ...others].find((task) => task.namespace === meant.namespace);
}
