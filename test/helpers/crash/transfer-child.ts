/**
 * A process that transfers money between accounts until it is killed. Its arguments are the data
 * directory and the number of accounts. It prints the number of each acknowledged transfer.
 */
import fs from 'node:fs';
import { Cluster } from '../../../lib/index.ts';

const [dataDir, count] = process.argv.slice(2) as [string, string];
const cluster = await Cluster.open({ dataDir });
const accounts = cluster.map<number>('accounts');
const log = cluster.map<string>('log');
const id = (index: number) => `account ${index % Number(count)}`;
let next = 0;

async function transfer(): Promise<never> {
  for (;;) {
    const number = next++;
    const [from, to] = [id(number), id(7 * number + 1)];
    if (from === to) continue;
    await cluster.transaction(
      [
        [accounts, from],
        [accounts, to],
        [log, `${process.pid} ${number}`],
      ],
      ([paid = 100, got = 100]) => [paid - 1, got + 1, `${from} > ${to}`],
    );
    // The write is synchronous, so that the line is in the pipe even if this process is killed
    // next.
    fs.writeSync(1, `${process.pid} ${number}\n`);
  }
}

await Promise.all(Array.from({ length: 16 }, transfer));
