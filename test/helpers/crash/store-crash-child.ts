/**
 * A process that commits turns to several stores until it is killed. Its arguments are the
 * directory, the seed, the first turn's number and the durability mode. It prints `open` before it
 * opens the stores, and each turn's number after the commit.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { spaceOf, storeOptions } from '../store/store-fixture.ts';
import { crashLimits, storeNames, turnAt } from './store-crash-turns.ts';

const [folder, seed, firstTurn, durability] = process.argv.slice(2) as [
  string,
  string,
  string,
  Durability,
];

print('open');
const stores = storeNames.map((name) =>
  openNodeStore(
    storeOptions(path.join(folder, `${name}.db`), {
      nodeId: name,
      durability,
      limits: crashLimits,
    }),
  ),
);
for (let number = Number(firstTurn); ; number++) {
  const turn = turnAt(Number(seed), number);
  const store = stores[turn.store]!;
  for (const { space, partition, key, record } of turn.puts) {
    if (record === null) spaceOf(store, space).remove(partition, key);
    else spaceOf(store, space).put(partition, key, record);
  }
  store.commit();
  print(String(number));
  store.maintain(3);
}

/** Prints a line synchronously, so that it is in the pipe even if this process is killed next. */
function print(line: string): void {
  fs.writeSync(1, `${line}\n`);
}
