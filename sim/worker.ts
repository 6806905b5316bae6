// A worker thread of `pool.ts`: receives simulation jobs and posts their results.

import { parentPort } from "node:worker_threads";
import { runJob, type SimJob } from "./job.ts";

// Stack traces make every abort and refusal expensive. Replay a seed to get them.
Error.stackTraceLimit = 0;

parentPort?.on("message", (job: SimJob) => {
  // A failing run is a result. Anything else is thrown and ends the thread.
  void runJob(job).then((result) => parentPort?.postMessage(result));
});
