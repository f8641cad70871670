// The space that the keys at and below a prefix use, as `kvs du` reports it.
import { ApiError, keyRoute } from "../api/client";
import type { Page, PrefixUsage, Quota, UsageReport } from "../api/types";
import { curl, kvs } from "../commands";
import { placeLink } from "../router";
import { usePage } from "../ui/context";
import { Command, count, Empty, Failure, Loading, Name, size } from "../ui/parts";
import { useResource } from "../ui/resource";
import { Table } from "../ui/table";
import "./usage.css";

/** The share of a limit from which a quota counts as nearly reached. */
const NEARLY_REACHED = 0.8;

const allBytes = (usage: PrefixUsage) => usage.bytes + usage.history_bytes;
const digits = (number: number) => number.toLocaleString("en");
const widthOf = (part: number, whole: number) => ({ width: `${Math.min(100, (100 * part) / Math.max(1, whole))}%` });

/** Makes an error final, since each automatic retry would scan the prefix again. */
function throwFinal(error: unknown): never {
  if (!(error instanceof ApiError)) throw error;
  throw ApiError.own(error.title, error.message);
}

export function Usage({ path }: { path: string }) {
  const { api, server, who } = usePage().identity;
  const route = keyRoute(path, "_usage");
  const usage = useResource(path, (signal) => api.json<UsageReport>(route, { signal }).catch(throwFinal));
  const quotas = useResource(path, (signal) => api.json<Page<Quota>>(keyRoute(path, "_quota"), { signal }));
  const refresh = () => {
    if (!usage.loading) usage.reload();
    quotas.reload();
  };
  const lines = () => ({
    kvs: kvs(server, "du", path === "" ? [] : [path]),
    curl: curl({ url: `${server}/${route}`, authenticated: who !== null }),
  });
  return (
    <>
      <div class="row">
        <button type="button" onClick={refresh}>
          Refresh
        </button>
        <Command lines={lines} />
      </div>
      {!usage.loading && <Failure error={usage.error ?? quotas.error} />}
      {quotas.data !== undefined && quotas.data.items.length > 0 && <Quotas quotas={quotas.data.items} />}
      {usage.loading ? <Loading /> : usage.error === undefined && usage.data && <Report {...usage.data} />}
    </>
  );
}

const PrefixLink = ({ prefix, name = prefix }: { prefix: string; name?: string }) => (
  <a class="key" href={placeLink("keys", prefix, { tab: "usage" })}>
    {prefix === "" ? "All keys" : <Name>{name}</Name>}
  </a>
);

function Report({ total, children, omitted }: UsageReport) {
  if (total.keys === 0 && allBytes(total) === 0) return <Empty>There are no keys here that you may read.</Empty>;
  const row = (usage: PrefixUsage) => (
    <tr key={usage.prefix}>
      <td>
        {usage === total ? <b>Total</b> : <PrefixLink prefix={usage.prefix} name={usage.prefix.replace(/.*\//s, "")} />}
        <div class="bar" aria-hidden="true">
          <span style={widthOf(usage.bytes, allBytes(total))} />
          <span class="older" style={widthOf(usage.history_bytes, allBytes(total))} />
        </div>
      </td>
      <td class="number">{digits(usage.keys)}</td>
      <td class="number">{size(usage.bytes)}</td>
      <td class="number">{size(usage.history_bytes)}</td>
    </tr>
  );
  const head = ["Name", "Keys", <span class="swatch">Values</span>, <span class="swatch older">History</span>];
  return (
    <section class="usage card" aria-label="Space used">
      <h2>Space used</h2>
      <Table class="sizes" head={head}>
        {[total, ...children].map(row)}
      </Table>
      {omitted > 0 && <p>The total includes {count(omitted, "smaller entry", "smaller entries")} not listed here.</p>}
      <p class="soft">
        Sizes are measured after compression. History consists of older versions and deleted or expired keys. Only keys
        that you may read are counted.
      </p>
    </section>
  );
}

const Quotas = ({ quotas }: { quotas: Quota[] }) => (
  <section class="usage card" aria-label="Quotas">
    <h2>Quotas</h2>
    <Table head={["Prefix", "Size with history", "Keys"]}>
      {quotas.map((quota) => (
        <tr key={quota.prefix}>
          <td>
            <PrefixLink prefix={quota.prefix} />
          </td>
          <Limit used={quota.bytes} limit={quota.max_bytes ?? null} format={size} />
          <Limit used={quota.keys} limit={quota.max_keys ?? null} format={digits} />
        </tr>
      ))}
    </Table>
  </section>
);

function Limit({ used, limit, format }: { used: number; limit: number | null; format: (number: number) => string }) {
  if (limit === null) return <td>{format(used)}, no limit</td>;
  const level = used >= limit ? "bad" : used / limit >= NEARLY_REACHED ? "warn" : "";
  const state = used > limit ? "exceeded" : used === limit ? "reached" : "nearly reached";
  return (
    <td>
      {format(used)} of {format(limit)} {level !== "" && <span class={`badge ${level}`}>{state}</span>}
      <div class="bar" aria-hidden="true">
        <span class={level} style={widthOf(used, limit)} />
      </div>
    </td>
  );
}
