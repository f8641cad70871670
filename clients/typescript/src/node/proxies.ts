// The variables HTTP_PROXY, HTTPS_PROXY and NO_PROXY, by the rules of Go's package httpproxy.
import { Buffer } from "node:buffer";
import { BlockList, isIP } from "node:net";
import { unescape as percentDecode } from "node:querystring";
import { domainToASCII } from "node:url";
import { KvsError } from "../errors.js";
import { parseUrl } from "../settings.js";

export interface Endpoint {
  isTls: boolean;
  /** An IPv6 address has no brackets. */
  host: string;
  port: number;
}

export interface HttpProxy extends Endpoint {
  /** The URL without credentials. */
  address: string;
  headers: Record<string, string>;
}

type Rule = (target: Endpoint) => boolean;

const LOOPBACK = "127.0.0.0/8, ::1";

export class Proxies {
  readonly #addresses = { HTTP_PROXY: "", HTTPS_PROXY: "" };
  readonly #exceptions: Rule[] = [];

  /** Like Node.js itself, this ignores the variables unless NODE_USE_ENV_PROXY is 1. */
  constructor(variables: Record<string, string | undefined>) {
    if (variables.NODE_USE_ENV_PROXY !== "1") return;
    const read = (name: string) => variables[name] || variables[name.toLowerCase()] || "";
    // A CGI program gets the request's header Proxy as HTTP_PROXY.
    const plain = variables.REQUEST_METHOD ? "" : read("HTTP_PROXY");
    this.#addresses = { HTTP_PROXY: plain, HTTPS_PROXY: read("HTTPS_PROXY") };
    this.#exceptions = `${LOOPBACK},${read("NO_PROXY")}`.split(",").map((entry) => parseRule(entry));
  }

  /** Throws if the server needs a proxy whose address is invalid. */
  for(url: URL): HttpProxy | undefined {
    const target = endpointOf(url);
    if (target.host === "localhost" || this.#exceptions.some((matches) => matches(target))) return undefined;
    const variable = target.isTls ? "HTTPS_PROXY" : "HTTP_PROXY";
    return parseProxy(variable, this.#addresses[variable]);
  }
}

export function endpointOf({ protocol, hostname, port }: URL): Endpoint {
  const isTls = protocol === "https:";
  return { isTls, host: hostname.replace(/^\[|]$/g, ""), port: Number(port || (isTls ? 443 : 80)) };
}

function parseProxy(variable: string, text: string): HttpProxy | undefined {
  if (!text) return undefined;
  const url = parseUrl(text.includes("://") ? text : `http://${text}`);
  // After a "#", "?" or "/" in a password, the user's name would pass for the host.
  const isValid = url && /^https?:$/.test(url.protocol) && !(url.pathname + url.search + url.hash).includes("@");
  // The text may have a password, so the message omits it.
  if (!isValid) throw new KvsError(`${variable} is not an http:// or https:// address`);
  const credentials = Buffer.from(percentDecode(`${url.username}:${url.password}`)).toString("base64");
  const headers: HttpProxy["headers"] = url.username ? { "proxy-authorization": `Basic ${credentials}` } : {};
  return { ...endpointOf(url), address: url.origin, headers };
}

/** An entry that cannot be parsed matches nothing. */
function parseRule(text: string): Rule {
  const entry = text.trim().toLowerCase();
  if (entry === "*") return () => true;
  const [, hosts = entry, port] = entry.match(/^\[(.*)](?::(\d+))?$/) ?? entry.match(/^([^:]*|.*\/\d+):(\d+)$/) ?? [];
  const matches = parseNetwork(hosts) ?? parseDomain(hosts);
  return (target) => (port === undefined || Number(port) === target.port) && matches(target.host);
}

function parseNetwork(text: string): ((host: string) => boolean) | undefined {
  const [, address = "", bits] = text.match(/^([^/%]*)(?:\/(\d+))?$/) ?? [];
  const maxBits = isIP(address) === 4 ? 32 : 128;
  if (!isIP(address) || Number(bits) > maxBits) return undefined;
  const network = new BlockList();
  network.addSubnet(address, Number(bits ?? maxBits), familyOf(address));
  // An IPv6 network such as ::/0 would contain the IPv4 addresses too.
  return (host) => isIP(host) >= isIP(address) && network.check(host, familyOf(host));
}

/** A name matches itself and its subdomains. After `.` or `*.`, it matches only the subdomains. */
function parseDomain(text: string): (host: string) => boolean {
  const bare = text.replace(/^\*?\./, "");
  const name = bare.includes("/") ? "" : domainToASCII(bare);
  return (host) => name !== "" && !isIP(host) && (host.endsWith(`.${name}`) || (bare === text && host === name));
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIP(address) === 4 ? "ipv4" : "ipv6";
}
