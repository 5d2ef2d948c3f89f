/**
 * A process that commits turns to stores until it is killed. Arguments: folder, seed, number of the
 * first turn, durability. Prints `open` before it opens the stores, and the number of each turn
 * after it was committed.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { Durability } from '../../../lib/core/config/durability.ts';
import { openNodeStore } from '../../../workers/store/open-store.ts';
import { spaceOf, storeOptions } from '../store/store-fixture.ts';
import { crashLimits, storeNames, turnAt, writesRuns } from './store-crash-turns.ts';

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
      writesRuns: writesRuns(name),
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

/** Writes a line synchronously: once it is in the pipe, it survives the death of this process. */
function print(line: string): void {
  fs.writeSync(1, `${line}\n`);
}
