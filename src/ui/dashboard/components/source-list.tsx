// The Git sources of namespaces. Both components show nothing while there is none.

import type { SourceView } from "../../../api/contract/workloads/sources.ts";
import { formatReleaseOutcome } from "../../../lib/release-outcome.ts";
import type { Phrase } from "../../model/index.ts";
import { useLive, usePolled } from "../hooks.ts";
import { Link, PropertyList, Section, Time } from "./primitives.tsx";

const intervalMs = 10_000;
const tones: Readonly<Record<string, Phrase["tone"]>> = {
  synced: "good",
  drifted: "warning",
  rolled_back: "warning",
  failed: "broken",
  suspended: "quiet",
};

function useSources(): readonly SourceView[] {
  const keys = useLive(({ mirror }) => [mirror.alerts.all.length]);
  return (
    usePolled((client, signal) => client.call("listSources", { signal }), keys, intervalMs)
      ?.value ?? []
  );
}

export function SourceList() {
  const sources = useSources();
  if (sources.length === 0) return null;
  return (
    <Section title="Git sources">
      <dl class="facts">
        {sources.map(({ name, namespace, phase, synced, attemptedCommit }) => (
          <div key={name}>
            <dt>
              <Link to={{ kind: "services", namespace }}>{name}</Link>
            </dt>
            <dd>
              <Phase of={phase} />{" "}
              {attemptedCommit ? (
                <Commit commit={attemptedCommit} />
              ) : (
                synced && <Commit {...synced} />
              )}
            </dd>
          </div>
        ))}
      </dl>
    </Section>
  );
}

export function SourceDetails({ namespace }: { readonly namespace: string }) {
  const sources = useSources().filter(
    (source) => source.namespace === namespace || source.allowedNamespaces?.includes(namespace),
  );
  return (
    <>
      {sources.map((source) => (
        <SourceSection key={source.name} source={source} />
      ))}
    </>
  );
}

function SourceSection({ source }: { readonly source: SourceView }) {
  const { url, ref, path, phase, synced, attemptedCommit, error, drift, warnings } = source;
  const lines = (texts: readonly string[]) =>
    texts.length > 0 && texts.map((text) => <p key={text}>{text}</p>);
  return (
    <Section title="Git source" beside={<Phase of={phase} />}>
      <PropertyList
        of={[
          ["Name", source.name],
          ["Repository", url],
          [ref.startsWith("refs/tags/") ? "Tag" : "Branch", ref.replace(/^refs\/\w+\//, "")],
          ["Path", path],
          ["Commit", synced && <Commit {...synced} />],
          ["Synced", synced && <Time of={synced.at} />],
          ["Rollout", source.rollout.release && formatReleaseOutcome(source.rollout.release)],
          ["Attempted", attemptedCommit && <Commit commit={attemptedCommit} />],
          ["Error", error && lines(error.message.split("\n"))],
          [
            "Drift",
            lines(drift.map(({ resource, kind }) => `${resource}: ${kind.replace("_", " ")}`)),
          ],
          [
            "Not pruned",
            lines(
              (source.pruning ?? []).map(
                ({ resource, state }) => `${resource}: ${state.replace("_", " ")}`,
              ),
            ),
          ],
          ["Warnings", lines(warnings.map(({ message }) => message))],
        ]}
      />
    </Section>
  );
}

function Phase({ of }: { readonly of: string }) {
  return <span class={tones[of]}>{of.replace("_", " ")}</span>;
}

function Commit({ commit, subject }: { readonly commit: string; readonly subject?: string }) {
  return (
    <>
      <code title={commit}>{commit.slice(0, 12)}</code> {subject}
    </>
  );
}
