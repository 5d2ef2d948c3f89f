/**
 * A process that opens a data directory, fills its stores and prints a line. It keeps the directory
 * open until its stdin ends or it is killed. Its arguments are the directory and whether to keep
 * committing.
 */
import { fillStore, openFolder } from './data-folder.ts';
import { untilDurable } from './store-fixture.ts';

const [folder, isBusy] = process.argv.slice(2);
const { directory, stores } = openFolder(folder!);
for (const store of stores.values()) {
  fillStore(store);
  await untilDurable(store);
}
console.log('open');

let isEnded = false;
process.stdin.on('end', () => {
  isEnded = true;
  if (isBusy !== 'true') close();
});
process.stdin.resume();
if (isBusy === 'true') work();

/** Commits and flushes in small steps, so that the end of stdin is noticed between them. */
function work(): void {
  if (isEnded) return close();
  for (const store of stores.values()) {
    for (let round = 0; round < 8; round++) fillStore(store);
    store.maintain(64);
  }
  setImmediate(work);
}

function close(): void {
  for (const store of stores.values()) store.close();
  directory.close();
}
