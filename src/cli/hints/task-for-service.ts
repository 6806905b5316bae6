import type { Command } from "commander";
import type { TaskView } from "../../api/contract/index.ts";
import { commandPath } from "../session/command-tree.ts";
import { resolveService, type Session } from "../session/session.ts";
import { findAdvice, formatAdvice } from "./advice.ts";

/** Returns a better message if the name that was not found is that of a task. */
export async function explainTaskName(
  session: Session,
  command: Command,
  { text, message }: { readonly text: string; readonly message: string },
): Promise<string | undefined> {
  const task = await findTaskByAnyName(session, text);
  if (task === undefined) return undefined;
  const key = `${task.namespace}/${task.service}`;
  const full = `${task.namespace}/${task.name}`;
  if (takesTasks(command)) {
    return [full, task.name].includes(text) ? undefined : `${message}\nDid you mean ${full}?`;
  }
  const summary = `"${text}" is a task of the service ${key}.`;
  const service = await resolveService(session, key);
  const advice = await findAdvice(session, commandPath(command).join(" "), { service, task });
  if (advice === undefined) return `${summary} This command takes a service.\nDid you mean ${key}?`;
  return `${summary} ${formatAdvice(advice)}`;
}

export function takesTasks({ registeredArguments }: Command): boolean {
  return registeredArguments.some((each) => /TASK|SLOT|OBJECT/.test(each.name()));
}

/**
 * Finds a task, also by other tools' names: `shop-web-1`, `shop_web_1`, `shop_web.1.ID`, `web-1`.
 */
async function findTaskByAnyName(session: Session, text: string): Promise<TaskView | undefined> {
  const { client, namespace, signal } = session;
  const normalized = text.replace(/(?<=_.+\.\d+)\.\w+$/, "").replace(/[_./]/g, "-");
  const matches = (name: string) => name.replace(/[_./]/g, "-") === normalized;
  const query = { namespace: text.includes("/") ? undefined : namespace };
  const tasks = (await client.call("listTasks", { query, signal })).flatMap((task) => [
    task,
    ...task.containers
      .filter(({ name }) => name !== task.service)
      .map(({ name }) => ({ ...task, name: name + task.name.slice(task.service.length) })),
  ]);
  const qualified =
    tasks.find(({ pod }) => pod === text) ??
    tasks.find(
      (task) =>
        matches(`${task.namespace}/${task.pod ?? task.name}`) ||
        matches(`${task.namespace}/${task.name}`),
    );
  const [first, ...others] = tasks.filter(({ name }) => matches(name));
  if (qualified !== undefined || first === undefined) return qualified;
  const resolved = await resolveService(session, first.service);
  return [first, ...others].find((task) => task.namespace === resolved.namespace);
}
