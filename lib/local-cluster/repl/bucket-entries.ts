/** Adapts a bucket to the interface through which the REPL reads and writes. */

import type { Codec } from '../../core/base/codec.ts';
import { string } from '../../core/base/codecs.ts';
import { withoutTypeTags } from '../../core/base/json-editing.ts';
import type { Cluster } from '../../index.ts';
import type { ClientSettings, Entries } from './command.ts';
import { keepTypes } from './map-values.ts';

/** The codec for the values of buckets, which an application may have written as JSON. */
const shownText: Codec<string> = {
  ...string,
  decode: (encoded) => withoutTypeTags(string.decode(encoded)),
};

export function bucketEntries(
  cluster: Cluster,
  name: string,
  { location, quorums: replication, isForced = false }: ClientSettings,
): Entries {
  const bucket = cluster.bucket(name, { codec: shownText, location, replication });
  const raw = cluster.bucket(name, { location, replication });
  const withTypes = (key: string, text: string): Promise<string> =>
    keepTypes(text, async () => (await raw.get(key)).siblings, isForced);
  return {
    get: (key) => bucket.get(key),
    set: async (key, text) => bucket.set(key, await withTypes(key, text)),
    put: async (key, text, options) => bucket.put(key, await withTypes(key, text), options),
    delete: (key) => bucket.delete(key),
    keys: (options) => bucket.keys(options),
  };
}
