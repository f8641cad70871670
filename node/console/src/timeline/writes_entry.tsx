// The entry of a plain write, or of a burst of them.
import type { RecentVersion } from "../api/types";
import { may } from "../identity";
import { usePage } from "../ui/context";
import { count, Name, size } from "../ui/parts";
import { writeOf } from "./entries";
import { Byline, KeyLink, ShortList, type View, WhenVisible } from "./parts";
import { WriteFields } from "./write_difference";

interface Props {
  /** Newest first. */
  versions: RecentVersion[];
  /** Whether older versions that are not loaded yet may belong to it. */
  isCut: boolean;
  view: View;
}

export function WritesEntry({ versions, isCut, view }: Props) {
  const [newest] = versions;
  if (newest === undefined) return null;
  if (versions.length === 1) return <Write version={newest} view={view} />;
  const metadata = versions.some((version) => version.metadata);
  return (
    <>
      <div class="row">
        <h2>
          {count(versions.length, "change")} in a row{isCut && ", or more"}
        </h2>
        <div class="row end">
          {!isCut && <RollBack to={(versions.at(-1) ?? newest).timestamp - 1} metadata={metadata} view={view} />}
        </div>
      </div>
      <p class="facts soft">
        <Byline author={newest.author_name ?? newest.author} at={newest.timestamp} />
      </p>
      <ShortList
        items={versions}
        noun="change"
        row={(version) => (
          <li key={version.uuid}>
            <Write version={version} view={view} isInBurst />
          </li>
        )}
      />
    </>
  );
}

function Write({ version, view, isInBurst = false }: { version: RecentVersion; view: View; isInBurst?: boolean }) {
  const { key, uuid, metadata, op, timestamp, author, author_name } = version;
  const own = view.own?.get(uuid);
  const write = writeOf(version, view.versions);
  const style = isInBurst ? "quiet" : undefined;
  return (
    <>
      <div class="row">
        <span class="what">
          <KeyLink path={key} tab={metadata ? "access" : "timeline"} />{" "}
          {metadata ? "metadata changed" : op === "put" ? "written" : "deleted"}
        </span>
        <div class="row end">
          {!metadata && (
            <button type="button" class={style} onClick={() => view.open({ kind: "write", write })}>
              Compare
            </button>
          )}
          <RollBack to={timestamp - 1} metadata={metadata} view={view} style={style} />
        </div>
      </div>
      {!isInBurst && (
        <p class="facts soft">
          <Byline author={author_name ?? own?.caller ?? author} at={timestamp} />
        </p>
      )}
      {!metadata && (
        <WhenVisible>
          <WriteFields write={write} />
        </WhenVisible>
      )}
      <OwnVersion uuid={uuid} view={view} />
    </>
  );
}

function RollBack(props: { to: number; metadata: boolean; view: View; style?: string | undefined }) {
  const { to, metadata, view, style } = props;
  if (!may(usePage().identity, "write")) return null;
  return (
    <button type="button" class={style} onClick={() => view.open({ kind: "time", target: { to, metadata } })}>
      Roll back to before this…
    </button>
  );
}

/** Why another version replaced this one, in words. */
const REASONS = {
  older: "a later write",
  "younger-origin": "a write in the same moment on an older node",
  uuid: "a write in the same moment",
};

/** The facts and actions of a version of the very key whose timeline this is. Other versions have none. */
export function OwnVersion({ uuid, view }: { uuid: string; view: View }) {
  const version = view.own?.get(uuid);
  if (version === undefined) return null;
  const { op, current, superseded, size: bytes, content_type } = version;
  return (
    <p class="facts soft own-version">
      {op === "put" && <Name>{`${size(bytes ?? 0)}, ${content_type}`}</Name>}
      {current && <span class="badge good">current value</span>}
      {superseded && <span>replaced by {REASONS[superseded]}</span>}
      {!current && op === "put" && (
        <span>
          <button type="button" class="quiet" onClick={() => view.open({ kind: "since", uuid })}>
            Compare with now
          </button>
          {view.mayRestore && (
            <button type="button" class="quiet" onClick={() => view.open({ kind: "restore-version", uuid })}>
              Restore…
            </button>
          )}
        </span>
      )}
    </p>
  );
}
