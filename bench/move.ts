/**
 * The benchmark `npm run bench -- move`, which tests `ringlet move` under crashes. It migrates a
 * table from Ringlet to dynalite and then to a second Ringlet server. The command is killed
 * repeatedly, and a client keeps writing to the source. At the end, all three servers must have the
 * same items.
 *
 * With `--maps`, it migrates ten maps from a data directory that is in use to a table, and then to
 * another data directory.
 *
 * The benchmark does not rely on the command's own verification. It reads all items and compares
 * them independently.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { Command, Option } from 'commander';
import { Prng } from '../lib/core/base/prng.ts';
import { ApiClient } from '../lib/embedding/move/api-client.ts';
import type { Item } from '../lib/embedding/move/items.ts';
import type { TableProgress } from '../lib/embedding/move/progress-file.ts';
import { newSegments, TableAccess } from '../lib/embedding/move/table-access.ts';
import { integer } from '../lib/terminal/options.ts';
import { formatCount, plural, round } from '../lib/terminal/output.ts';
import { readArguments } from './harness/command.ts';
import { freePorts, retryUntilSuccess, startServer } from './harness/servers.ts';
import { KilledMoves, ringlet, type Trip } from './move/killed-moves.ts';
import { moveMapsAndBack } from './move/maps.ts';

const TABLE = 'bench';
const dynalite = fileURLToPath(import.meta.resolve('dynalite/cli.js'));

type ServerName = 'ringlet' | 'dynalite';

interface MoveArguments {
  readonly maps?: boolean;
  readonly items: number;
  readonly kills: number;
  readonly rate: number;
  readonly through: ServerName;
  readonly seed: number;
  readonly json?: boolean;
}

const given = readArguments<MoveArguments>(
  new Command('npm run bench -- move')
    .description(
      'Migrate a table to another server and back with `ringlet move`, while writing to the source and killing the command repeatedly. Then check that all three servers have the same items.',
    )
    .option('--maps', 'migrate ten maps of a data directory instead of a table')
    .option('--items <count>', 'number of items', integer(1, 10_000_000), 100_000)
    .option(
      '--kills <count>',
      'number of times to kill the command in each direction',
      integer(0, 100),
      3,
    )
    .option(
      '--rate <count>',
      'writes per second to the source during the migration',
      integer(1, 100_000),
      100,
    )
    .addOption(
      new Option('--through <server>', 'the intermediate server')
        .choices(['ringlet', 'dynalite'])
        .default('dynalite'),
    )
    .option(
      '--seed <number>',
      'random seed for the writes and the kill times',
      integer(0, 2 ** 32),
      1,
    )
    .option('--json', 'print the result as one JSON object'),
);

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-move-'));
process.on('exit', () => fs.rmSync(folder, { recursive: true, force: true }));
const random = new Prng(given.seed);
const moves = new KilledMoves(path.join(folder, 'progress.json'), given.kills, random);

async function openServer(name: ServerName, port: number): Promise<TableAccess> {
  const words =
    name === 'ringlet'
      ? [ringlet, 'serve', '--redis-port', '0']
      : [dynalite, '--host', '127.0.0.1', '--createTableMs', '0'];
  await startServer(process.execPath, [...words, '--port', String(port)], { folder, port });
  const client = new ApiClient(`http://127.0.0.1:${port}`, {
    credentials: { keyId: 'bench', secret: 'bench' },
    region: 'local',
    signal: new AbortController().signal,
  });
  await retryUntilSuccess(() => client.request('ListTables', {}));
  return new TableAccess(client, TABLE, ['id']);
}

function itemOf(index: number, version: number): Item {
  return {
    id: { S: `item ${index}` },
    version: { N: String(version) },
    tags: { SS: ['a', `b${index % 7}`] },
    text: { S: 'x'.repeat(100) },
  };
}

async function load(table: TableAccess): Promise<void> {
  await table.client.request('CreateTable', {
    TableName: TABLE,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
    KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    StreamSpecification: { StreamEnabled: true, StreamViewType: 'KEYS_ONLY' },
  });
  const writes = Array.from({ length: given.items }, (_, index) => ({
    PutRequest: { Item: itemOf(index, 0) },
  }));
  await table.write(writes, (_, reason) => {
    throw reason;
  });
}

/**
 * Updates, inserts and deletes random items until the signal is aborted, and returns the number of
 * writes.
 */
async function keepWriting(table: TableAccess, signal: AbortSignal): Promise<number> {
  let count = 0;
  while (!signal.aborted) {
    const item = itemOf(random.int(given.items * 1.1), ++count);
    const request = { TableName: TABLE };
    if (random.int(5) > 0) await table.client.request('PutItem', { ...request, Item: item });
    else await table.client.request('DeleteItem', { ...request, Key: table.keyOf(item) });
    await setTimeout(1000 / given.rate);
  }
  return count;
}

/**
 * Returns the migration's progress from 0 to 1, counting the segments that were copied and those
 * that were verified on each side.
 */
function fractionDone(file: string): number {
  let progress: TableProgress;
  try {
    progress = JSON.parse(fs.readFileSync(file, 'utf8')).tables[TABLE];
  } catch {
    // The progress file does not exist until the migration has started.
    return -1;
  }
  const { segments, sums } = progress;
  const all = [segments, sums?.from.segments ?? [], sums?.to.segments ?? []].flat();
  return all.filter(({ isDone }) => isDone).length / (3 * segments.length);
}

async function readAll(table: TableAccess): Promise<Map<string, object>> {
  const found = new Map<string, object>();
  await table.read(newSegments(8), (items, advance) => {
    for (const { id, version, tags, text } of items) {
      found.set(id!.S as string, { version, text, tags: new Set(tags!.SS as string[]) });
    }
    advance();
  });
  return found;
}

async function moveTable(): Promise<Trip> {
  const ports = await freePorts(3);
  const [source, middle, target] = await Promise.all([
    openServer('ringlet', ports[0]!),
    openServer(given.through, ports[1]!),
    openServer('ringlet', ports[2]!),
  ]);
  await load(source);
  const writing = new AbortController();
  const written = keepWriting(source, writing.signal);
  const move = (from: TableAccess, to: TableAccess) => {
    const words = [TABLE, '--from', from.client.url, '--to', to.client.url];
    return moves.run(words, fractionDone, () => writing.abort());
  };
  const awaySeconds = await move(source, middle);
  const writeCount = await written;
  const backSeconds = await move(middle, target);
  const sides = [await readAll(source), await readAll(middle), await readAll(target)] as const;
  return { sides, writeCount, awaySeconds, backSeconds };
}

async function moveMaps(): Promise<Trip> {
  const [port] = await freePorts(1);
  const { client } = await openServer(given.through, port!);
  const { items: itemCount, rate } = given;
  return moveMapsAndBack({ url: client.url, folder, itemCount, rate, random, moves });
}

const { sides, writeCount, awaySeconds, backSeconds } = await (given.maps
  ? moveMaps()
  : moveTable());
const [first, second, third] = sides;
const isEqual = isDeepStrictEqual(first, second) && isDeepStrictEqual(second, third);
const { killCount } = moves;
const result = {
  isEqual,
  itemCount: first.size,
  writeCount,
  killCount,
  awaySeconds: round(awaySeconds, 1),
  backSeconds: round(backSeconds, 1),
};
if (given.json) console.log(JSON.stringify(result));
else {
  console.log(
    `Migrated ${formatCount(first.size)} items to ${given.through} in ${result.awaySeconds} s with ${formatCount(writeCount)} concurrent writes, ` +
      `and back in ${result.backSeconds} s. The command was killed ${plural(killCount, 'time')}. The three data sets are ${isEqual ? 'identical' : 'NOT IDENTICAL'}.`,
  );
}
process.exit(isEqual ? 0 : 1);
