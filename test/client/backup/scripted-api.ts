import type { ApiClient } from "../../../src/api/client/client.ts";
import type { RestoreContext } from "../../../src/client/backup/context.ts";
import { assert, CodedError } from "../../../src/lib/index.ts";

export const refusal = (code: string) => new CodedError(code, `It was ${code}.`);

export const emptyBackup = {
  clusterId: "c",
  index: 1,
  takenAt: "",
  isConfirmed: true,
  services: [],
  storage: [],
  quotas: {},
  maxVoters: null,
};

/** A context whose API has these responses by route, or for `download`. An error is thrown. */
export function scriptApi(responses: Readonly<Record<string, unknown>>) {
  const all: typeof responses = {
    backup: emptyBackup,
    listValues: [],
    backupHttps: {},
    ...responses,
  };
  const notes: string[] = [];
  const calls: string[] = [];
  async function call(route: string) {
    calls.push(route);
    assert(route in all, `the test expects a call of ${route}`);
    if (all[route] instanceof Error) throw all[route];
    return all[route];
  }
  async function* stream(route: string) {
    yield await call(route);
  }
  const context = {
    client: { call, stream, download: () => stream("download") },
    signal: new AbortController().signal,
    note: (text: string) => notes.push(text),
    now: () => 0,
    output: "json",
  } as unknown as RestoreContext & { readonly client: ApiClient };
  return { ...context, notes, calls };
}
