/**
 * The source and target of a map migration. Each is a data directory or a DynamoDB table, which
 * this file parses from the command line and opens.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  hasOtherProcesses,
  isServed,
  listWithoutSystemEntries,
} from '../../../../workers/internal.ts';
import { listingQuorum } from '../../../core/config/replication.ts';
import { codeOf, isRingletError, problemOf, quote } from '../../../core/errors.ts';
import { Cluster, type MapStore } from '../../../index.ts';
import { InputError } from '../../../terminal/exit.ts';
import { checkLocalPath } from '../../../terminal/local-paths.ts';
import { remarkOnLostData } from '../../../terminal/lost-data.ts';
import { withMemoryBudget } from '../../../terminal/memory-option.ts';
import { remarkOnMigration } from '../../../terminal/migration-progress.ts';
import type { Terminal } from '../../../terminal/with-cluster.ts';
import { endpointOf } from '../api-client.ts';
import { environmentOptions } from '../environment.ts';

/**
 * The location of a map store. `name` is normalized, so it identifies the store across runs of the
 * command.
 */
export type StoreLocation =
  | { readonly kind: 'directory'; readonly name: string }
  | { readonly kind: 'table'; readonly name: string; readonly url: string; readonly table: string };

export interface OpenedStore extends AsyncDisposable {
  readonly store: MapStore;
  /** The lines of code with which an application opens this store. */
  readonly code: readonly string[];
  /**
   * Must be called before each use of `store`. It reopens the store if its host process has exited.
   */
  prepare(): Promise<void>;
  /** True if an application is known to have the store open. */
  isInUse(): Promise<boolean>;
  /** Returns warnings about data that a migration from this store leaves behind. */
  leftovers(): Promise<string[]>;
}

interface Opening extends Terminal {
  readonly isTarget: boolean;
  /**
   * How long the command waits for the application to restart after it has exited. After this time,
   * the command runs the cluster's nodes itself.
   */
  readonly restartWaitMs: number;
}

/** The poll interval while waiting for an application to restart. */
const RESTART_POLL_MS = 20;

/**
 * Matches the file names that identify a Ringlet data directory. Every data directory has at least
 * one such file from the moment it is created.
 */
const OWN_FILE = /^(?:cluster\.json|ringlet\.lock)/;

/**
 * A data directory does not record the limits that its application used, so the source is opened
 * with the largest possible key size.
 */
const SOURCE_LIMITS = { keyBytesMax: 65_536 };

/**
 * Parses the value of `--from` or `--to` as a directory path or a table URL.
 *
 * @throws {InputError}
 */
export function parseLocation(option: string, text: string): StoreLocation {
  // Text such as `localhost:8000` is treated as a URL that is missing its scheme, not as a path.
  if (text !== '' && !/^[a-z][\w+.-]+:(?:\/\/|\d)|^[\d.]+:\d/i.test(text)) {
    checkLocalPath(text);
    return { kind: 'directory', name: path.resolve(text) };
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

export function isSameLocation(one: StoreLocation, other: StoreLocation): boolean {
  const realName = ({ kind, name }: StoreLocation) =>
    kind === 'directory' && fs.existsSync(name) ? fs.realpathSync(name) : name;
  return realName(one) === realName(other);
}

/**
 * Opens the store at a location.
 *
 * @throws {InputError} If the location cannot be used for the migration.
 * @throws {RingletError} If the store fails to open.
 */
export function openLocation(location: StoreLocation, opening: Opening): Promise<OpenedStore> {
  return location.kind === 'directory'
    ? openDirectory(location.name, opening)
    : openTableLocation(location.url, location.table, opening);
}

/**
 * Opens a data directory. The command connects as a client if an application is hosting the
 * directory, and otherwise runs the nodes itself.
 */
async function openDirectory(dataDir: string, opening: Opening): Promise<OpenedStore> {
  const { isTarget, restartWaitMs, output, signal } = opening;
  const names = isTarget && fs.existsSync(dataDir) ? listWithoutSystemEntries(dataDir) : [];
  if (names.length > 0 && !names.some((name) => OWN_FILE.test(name))) {
    throw new InputError(
      `The target ${quote(dataDir)} is not empty and is not a Ringlet data directory. Pass a new, empty or existing data directory to --to.`,
    );
  }
  const open = async (host: boolean): Promise<Cluster> => {
    const own = isTarget ? {} : { create: false, limits: SOURCE_LIMITS };
    try {
      const opened = await Cluster.open({
        dataDir,
        shared: true,
        host,
        // As a client, this command accepts the durability that the application has chosen.
        durability: host ? 'full' : 'normal',
        ...withMemoryBudget(own, opening),
        ...remarkOnMigration(output),
      });
      remarkOnLostData(opened, output);
      return opened;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
      throw new InputError(
        `${problemOf(error)}. Stop the application, or have it open the directory with \`shared: true\` so that it can keep writing during the migration.`,
      );
    }
  };
  let isClient = await isServed(dataDir);
  let cluster = await open(!isClient);
  // Checks whether an application has the data directory open. If this command is a client, the
  // application is the host process. If this command is the host, an application can only be one of
  // the other connected processes.
  const isInUse = () => (isClient ? isServed(dataDir) : hasOtherProcesses(dataDir));
  return {
    get store() {
      return cluster;
    },
    code: [`const store = await Cluster.open({ dataDir: ${literal(dataDir)}, shared: true });`],
    async prepare() {
      const endMs = performance.now() + restartWaitMs;
      while (isClient && !(await isInUse())) {
        if (performance.now() < endMs) {
          await setTimeout(RESTART_POLL_MS, undefined, { signal });
          continue;
        }
        const previous = cluster;
        cluster = await open(true);
        isClient = false;
        await previous.close();
        // If the command was interrupted while the directory was being reopened, its cleanup has
        // closed only the previous cluster, so the new cluster is closed here.
        if (signal.aborted) await cluster.close();
      }
    },
    isInUse,
    async leftovers() {
      const lines = await describeBuckets(cluster);
      if (!(await isInUse())) return lines;
      return [
        ...lines,
        'An application still has the source directory open. Stop it, then run this command again to copy its last writes.',
      ];
    },
    [Symbol.asyncDispose]: () => cluster.close(),
  };
}

/**
 * Returns a warning that lists the source's buckets, because only maps are migrated. A failure to
 * list the buckets also becomes a warning, because the maps have already been copied.
 */
async function describeBuckets(cluster: Cluster): Promise<string[]> {
  try {
    const buckets = await cluster.buckets({ r: listingQuorum(cluster) });
    const line = `These buckets were not migrated, because only maps are: ${buckets.join(', ')}. If an adapter for Keyv or abstract-level has not been used since release 0.11.0, use it once to move its values to a map, and run this command again.`;
    return buckets.length === 0 ? [] : [line];
  } catch (error) {
    return [
      `Buckets are not migrated, and checking the source for any failed: ${problemOf(error)}.`,
    ];
  }
}

async function openTableLocation(
  endpoint: string,
  table: string,
  { isTarget }: Opening,
): Promise<OpenedStore> {
  const { DynamoDBClient } = await import('@aws-sdk/client-dynamodb').catch((error: unknown) => {
    if (codeOf(error) !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw new InputError(
      'Migrating maps to or from a table needs the AWS SDK. Install it with: npm install @aws-sdk/client-dynamodb',
    );
  });
  const { openTable } = await import('../../maps/table-store.ts');
  const given = environmentOptions();
  const { region, root, streamsRoot } = endpointOf(endpoint, given.region);
  const { keyId: accessKeyId, secret: secretAccessKey, sessionToken } = given.credentials;
  const credentials = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  // For AWS, the SDK resolves the credentials itself, which also covers profiles and roles.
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
    isInUse: async () => false,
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
