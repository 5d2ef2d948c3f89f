/** The folders and tables between which maps move: how the user names them, and how they are opened. */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  hasOtherProcesses,
  isServed,
  listWithoutSystemEntries,
} from '../../../workers/internal.ts';
import { codeOf, isRingletError, problemOf, quote } from '../../core/errors.ts';
import { Cluster, type MapStore } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { checkLocalPath } from '../../terminal/local-paths.ts';
import { remarkOnLostData } from '../../terminal/lost-data.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { endpointOf } from '../api-client.ts';
import { environmentOptions } from './arguments.ts';

/** `name` stays the same when the command is repeated. */
export type Place =
  | { readonly kind: 'folder'; readonly name: string }
  | { readonly kind: 'table'; readonly name: string; readonly url: string; readonly table: string };

export interface OpenPlace extends AsyncDisposable {
  readonly store: MapStore;
  /** The code with which a program opens the store. */
  readonly code: readonly string[];
  /** Call this before the store is used. It may replace the store. */
  prepare(): Promise<void>;
  /** True if it is known that a program has the store open. */
  hasProgram(): Promise<boolean>;
  /** Lines for the user about data that a move from here leaves behind. */
  leftovers(): Promise<string[]>;
}

interface Opening extends Terminal {
  readonly isTarget: boolean;
  /** How long a program that has ended gets to come back. */
  readonly returnMs: number;
}

/** The pause between two looks for a program that has ended. */
const RETURN_PAUSE_MS = 20;

/** A data folder has one of these from its first moment on. */
const OWN_FILE = /^(?:cluster\.json|ringlet\.lock)/;

/** A folder does not tell with which limits its program has written it. Keys cannot be longer than this. */
const SOURCE_LIMITS = { keyBytesMax: 65_536 };

/** @throws {InputError} */
export function placeOf(option: string, text: string): Place {
  // A host with a port is an address that lacks its protocol.
  if (text !== '' && !/^[a-z][\w+.-]+:(?:\/\/|\d)|^[\d.]+:\d/i.test(text)) {
    checkLocalPath(text);
    return { kind: 'folder', name: path.resolve(text) };
  }
  const url = URL.parse(text);
  const table = /^\/([\w.-]{3,255})$/.exec(url?.pathname ?? '')?.[1];
  if (url && table && /^https?:$/.test(url.protocol) && url.search + url.username === '') {
    return { kind: 'table', name: `${url.origin}/${table}`, url: url.origin, table };
  }
  throw new InputError(
    `Invalid ${option}: got ${quote(text)}, expected a data directory or a table URL such as http://127.0.0.1:8000/shop.`,
  );
}

export function isSamePlace(one: Place, other: Place): boolean {
  const realName = ({ kind, name }: Place) =>
    kind === 'folder' && fs.existsSync(name) ? fs.realpathSync(name) : name;
  return realName(one) === realName(other);
}

/** @throws {InputError} {@link RingletError} */
export function openPlace(place: Place, opening: Opening): Promise<OpenPlace> {
  return place.kind === 'folder'
    ? openFolder(place.name, opening)
    : openTablePlace(place.url, place.table, opening);
}

/** The command is a guest of the program that has the folder, and runs the nodes only if no program does. */
async function openFolder(dataDir: string, opening: Opening): Promise<OpenPlace> {
  const { isTarget, returnMs, output, signal } = opening;
  const names = isTarget && fs.existsSync(dataDir) ? listWithoutSystemEntries(dataDir) : [];
  if (names.length > 0 && !names.some((name) => OWN_FILE.test(name))) {
    throw new InputError(
      `The target ${quote(dataDir)} is not empty and is not a Ringlet data directory. Pass a new, empty or existing data directory to --to.`,
    );
  }
  const open = async (host: boolean): Promise<Cluster> => {
    const own = isTarget ? {} : { create: false, limits: SOURCE_LIMITS };
    try {
      const opened = await Cluster.open({ dataDir, shared: true, host, ...own });
      remarkOnLostData(opened, output);
      return opened;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
      throw new InputError(
        `${problemOf(error)}. Stop the application, or have it open the directory with \`shared: true\` so that it can keep writing during the migration.`,
      );
    }
  };
  let isGuest = await isServed(dataDir);
  let cluster = await open(!isGuest);
  // An application that starts after this command becomes its client.
  const hasProgram = () => (isGuest ? isServed(dataDir) : hasOtherProcesses(dataDir));
  return {
    get store() {
      return cluster;
    },
    code: [`const store = await Cluster.open({ dataDir: ${literal(dataDir)}, shared: true });`],
    async prepare() {
      const endMs = performance.now() + returnMs;
      while (isGuest && !(await hasProgram())) {
        if (performance.now() < endMs) {
          await setTimeout(RETURN_PAUSE_MS, undefined, { signal });
          continue;
        }
        const guest = cluster;
        cluster = await open(true);
        isGuest = false;
        await guest.close();
        // An interrupted command has closed only the guest.
        if (signal.aborted) await cluster.close();
      }
    },
    hasProgram,
    async leftovers() {
      const lines = await describeBuckets(cluster);
      if (!(await hasProgram())) return lines;
      return [
        ...lines,
        'An application still has the source directory open. Stop it, then run this command again to copy its last writes.',
      ];
    },
    [Symbol.asyncDispose]: () => cluster.close(),
  };
}

/** The maps are already copied at this point, so a failure is only reported. */
async function describeBuckets(cluster: Cluster): Promise<string[]> {
  try {
    const buckets = await cluster.buckets({ r: cluster.config.replication.r });
    const line = `These buckets were not migrated, because only maps are: ${buckets.join(', ')}. The Keyv adapter uses a bucket unless it has \`inMap: true\`.`;
    return buckets.length === 0 ? [] : [line];
  } catch (error) {
    return [
      `Buckets are not migrated, and checking the source for any failed: ${problemOf(error)}.`,
    ];
  }
}

async function openTablePlace(
  endpoint: string,
  table: string,
  { isTarget }: Opening,
): Promise<OpenPlace> {
  const { DynamoDBClient } = await import('@aws-sdk/client-dynamodb').catch((error: unknown) => {
    if (codeOf(error) !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw new InputError(
      'Migrating maps to or from a table needs the AWS SDK. Install it with: npm install @aws-sdk/client-dynamodb',
    );
  });
  const { openTable } = await import('../../table/table-store.ts');
  const given = environmentOptions();
  const { region, root, streamsRoot } = endpointOf(endpoint, given.region);
  const { keyId: accessKeyId, secret: secretAccessKey, sessionToken } = given.credentials;
  const credentials = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  // For AWS the SDK also finds profiles and roles.
  const isAws = root.hostname !== streamsRoot.hostname;
  const client = new DynamoDBClient({ endpoint, region, ...(!isAws && { credentials }) });
  const store = await openTable({ client, table, create: isTarget }).catch((error: unknown) => {
    client.destroy();
    if (!isRingletError(error, 'RINGLET_TABLE')) throw error;
    // The library's advice for a missing table names an option that the command does not have.
    const isMissing = (error.cause as Error | undefined)?.name === 'ResourceNotFoundException';
    throw new InputError(
      isMissing
        ? `The table "${table}" does not exist at ${endpoint}. Check the table name in the URL.`
        : error.message,
    );
  });
  return {
    store,
    code: [
      "import { DynamoDBClient } from '@aws-sdk/client-dynamodb';",
      "import { openTable } from 'ringlet/dynamodb';",
      `const client = new DynamoDBClient({ endpoint: ${literal(endpoint)}, region: ${literal(region)} });`,
      `const store = await openTable({ client, table: ${literal(table)} });`,
    ],
    prepare: async () => {},
    hasProgram: async () => false,
    leftovers: async () => [],
    async [Symbol.asyncDispose]() {
      await store.close();
      client.destroy();
    },
  };
}

function literal(text: string): string {
  return `'${text.replace(/['\\]/g, '\\$&')}'`;
}
