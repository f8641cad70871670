// This is compiled and bundled both as CommonJS and as an ES module.
import { Client, decode, FakeStore, type Source } from "kalzu-kvs";
import * as v from "valibot";
import { z } from "zod";

const Settings = z.object({ db: z.object({ host: z.string(), port: z.number().default(5432) }) });

async function hostIn(store: Source): Promise<string> {
  const config = await store.bind("program", Settings, {
    defaults: { db: { port: 1 }, "db/host": "default" },
    onChange: ({ db }) => db.port.toFixed(),
  });
  await config.close();
  return config.value.db.host;
}

export async function misuse(store: FakeStore): Promise<void> {
  const config = await store.bind("shop", v.object({ port: v.pipe(v.string(), v.transform(Number)) }));
  // @ts-expect-error The type is the schema's output.
  config.value.port.trim();
  // @ts-expect-error The port is a number.
  await store.bind("shop", Settings, { defaults: { db: { port: "1" } } });
  // @ts-expect-error The result is a number.
  decode(1, z.number()).trim();
  (await store.bind<{ port: number }>("shop", { defaults: {} })).value.port.toFixed();
}

async function main(): Promise<void> {
  const client = new Client();
  await client.put("program/db/host", await hostIn(new FakeStore({ "program/db/host": "db1" })));
  console.log(await hostIn(client));
}

main();
