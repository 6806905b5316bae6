import type { Command } from "commander";
import { clientAction } from "../command-action.ts";

const load = {
  jobs: () => import("../commands/tasks/jobs.ts"),
};

/** Declares `skein job` and `skein cron`. */
export function addJobCommands(program: Command): void {
  const job = program
    .command("job")
    .description("manage jobs: services that run to completion")
    .exitOverride();
  clientAction(job.command("ls").description("list jobs"), async (session) =>
    (await load.jobs()).listJobs(session, { onlyScheduled: false }),
  );
  clientAction(
    job.command("runs").description("list the runs of a job").argument("<NAME>"),
    async (session, [name]) => (await load.jobs()).listRuns(session, String(name)),
  );
  addTrigger(job.command("run").description("start a job now and wait for it"), {
    onlyScheduled: false,
  });
  clientAction(
    job.command("cancel").description("end the active runs of a job").argument("<NAME>"),
    async (session, [name]) => (await load.jobs()).cancelJob(session, String(name)),
  );
  const cron = program.command("cron").description("manage scheduled jobs").exitOverride();
  clientAction(cron.command("ls").description("list schedules"), async (session) =>
    (await load.jobs()).listJobs(session, { onlyScheduled: true }),
  );
  addTrigger(cron.command("trigger").description("start a scheduled job now"), {
    onlyScheduled: true,
  });
  clientAction(
    cron.command("suspend").description("suspend a schedule").argument("<NAME>"),
    async (session, [name]) => (await load.jobs()).suspendSchedule(session, String(name), true),
  );
  clientAction(
    cron.command("resume").description("resume a schedule").argument("<NAME>"),
    async (session, [name]) => (await load.jobs()).suspendSchedule(session, String(name), false),
  );
}

function addTrigger(command: Command, filter: { readonly onlyScheduled: boolean }): void {
  command.argument("<NAME>").option("-d, --detach", "return when it is accepted");
  clientAction(command, async (session, [name], options) =>
    (await load.jobs()).triggerJob(session, String(name), { ...options, ...filter }),
  );
}
