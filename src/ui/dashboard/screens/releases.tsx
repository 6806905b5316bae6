// The releases of a project, on the page of its namespace.

import { useState } from "preact/hooks";
import type { ReleaseView } from "../../../api/contract/index.ts";
import { formatFieldChange } from "../../../model/reasons/field-change.ts";
import {
  describeActor,
  describeRelease,
  describeReleaseCause,
  describeRemoval,
  formatImageCell,
  isReleaseOffered,
  listChangedMembers,
  listSuspectMembers,
  mayChange,
  summarizeMember,
} from "../../model/index.ts";
import { ChangeList } from "../components/change-list.tsx";
import { ChangeButton } from "../components/heading.tsx";
import { Output, OutputButton } from "../components/output.tsx";
import {
  Link,
  Placeholder,
  PolledResult,
  Section,
  StatusText,
  Time,
} from "../components/primitives.tsx";
import { useDashboard } from "../context.ts";
import { useDebounced, useLive, usePolled } from "../hooks.ts";

const maxMembers = 10;

type OpenOutput = { readonly release: number; readonly service: string };

export function Releases({ namespace }: { readonly namespace: string }) {
  // Every change of a release is an event, and the rollback of one service changes its version.
  const stamp = useLive(({ mirror }) => [
    mirror.events.all.find(({ object }) => object.startsWith(`release/${namespace}/`))?.id,
    mirror.services.all.reduce(
      (newest, each) => (each.namespace === namespace ? Math.max(newest, each.version) : newest),
      0,
    ),
  ]);
  const result = usePolled(
    (client, signal) => client.call("listReleases", { params: { namespace }, signal }),
    [useDebounced(stamp.join())],
    30_000,
  );
  const [open, setOpen] = useState<OpenOutput>();
  return (
    <Section title="Releases">
      <PolledResult result={result}>
        {(releases) =>
          releases.length === 0 ? (
            <Placeholder>None. Each deploy of a Compose file makes one.</Placeholder>
          ) : (
            <ol class="history" aria-label="Releases">
              {releases.map((release) => (
                <Release key={release.number} {...{ namespace, release, open, setOpen }} />
              ))}
            </ol>
          )
        }
      </PolledResult>
    </Section>
  );
}

type ReleaseProps = {
  readonly namespace: string;
  readonly release: ReleaseView;
  readonly open: OpenOutput | undefined;
  readonly setOpen: (open: OpenOutput | undefined) => void;
};

function Release({ namespace, release, open, setOpen }: ReleaseProps) {
  const dashboard = useDashboard();
  const { number, createdAt, by, commit, isCurrent } = release;
  const change = { kind: "rollback_release", namespace, release: number } as const;
  const suspects = listSuspectMembers(release).slice(0, maxMembers);
  const shown = suspects.find(({ name }) => open?.release === number && open.service === name);
  return (
    <li>
      <div>
        <h3>
          Release {number} {isCurrent && <span class="tag">current</span>}
        </h3>
        <p>
          <StatusText phrase={describeRelease(release)} />
        </p>
        <p class="quiet">
          <Time of={createdAt} /> {describeReleaseCause(release)}
          {by && ` by ${describeActor(by)}`}
          {commit && ` from commit ${commit.replace(/^([\da-f]{12})[\da-f]+/, "$1")}`}
        </p>
        {release.regainedAccess?.map((text) => (
          <p key={text}>
            <StatusText phrase={{ text, tone: "warning" }} />
          </p>
        ))}
      </div>
      <Members namespace={namespace} release={release} />
      <div class="actions">
        {suspects.map((member) => (
          <OutputButton
            key={member.name}
            label={suspects.length === 1 ? "Output" : `Output of ${member.name}`}
            isOpen={member === shown}
            onClick={() =>
              setOpen(member === shown ? undefined : { release: number, service: member.name })
            }
          />
        ))}
        {isReleaseOffered(release) && mayChange(dashboard, change) && (
          <ChangeButton label={`Roll back to ${number}`} change={change} />
        )}
      </div>
      {shown && (
        <Output
          title={`Output of ${shown.name} in release ${number}`}
          service={`${namespace}/${shown.name}`}
          of={{ revision: shown.revision }}
        />
      )}
    </li>
  );
}

function Members({ namespace, release }: Pick<ReleaseProps, "namespace" | "release">) {
  const services = listChangedMembers(release);
  const Removal = release.outcome === "succeeded" ? "del" : "span";
  const [limit, setLimit] = useState(maxMembers);
  return (
    <ul class="members">
      {services.slice(0, limit).map((member) => {
        const { name, fields = [], previous, image } = member;
        const lines = fields.map((change) => ({ text: formatFieldChange(change), change }));
        return (
          <li key={name}>
            <Link to={{ kind: "history", service: `${namespace}/${name}` }}>{name}</Link>
            {lines.length > 0 ? (
              <ChangeList lines={lines} limit={4} />
            ) : (
              <span class="quiet">
                {summarizeMember(member)}
                {previous === undefined && image && `, ${formatImageCell(image)}`}
              </span>
            )}
          </li>
        );
      })}
      {release.removed.map((name) => (
        <li key={name}>
          {name} <Removal>{describeRemoval(release)}</Removal>
        </li>
      ))}
      {services.length > limit && (
        <li>
          <button type="button" class="button" onClick={() => setLimit(limit + 50)}>
            {services.length - limit} more
          </button>
        </li>
      )}
    </ul>
  );
}
