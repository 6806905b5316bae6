import t from "tap";
import { formatUnreadyTask } from "../../../src/client/rollout/format-progress.ts";
import { taskView } from "../../cli/views.ts";

t.test("an unready task's sentence follows a full stop, and its phrase a comma", async (t) => {
  const format = (message: string) =>
    formatUnreadyTask(taskView({ status: "running", health: "starting", message }));
  t.equal(format("It does not listen yet."), "starting. It does not listen yet.");
  t.equal(format("exit code 1"), "starting, exit code 1");
  t.equal(format(""), "starting, waiting for its health check or port");
});
