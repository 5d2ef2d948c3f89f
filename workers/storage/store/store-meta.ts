/**
 * The table `meta`, whose only row identifies a store and describes its last session.
 *
 * Invariant: from format 8 on, the row's checksum covers the format version, which has no checksum in
 * SQLite's header. A file of a newer format therefore never verifies as an older one.
 */
import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import type { SessionDurability } from '../../../lib/core/store/opening.ts';
import { CorruptFileError } from './store-errors.ts';
import { formatOf } from './store-format.ts';

/** The first format whose version is part of the checksum. */
const CHECKED_FORMAT_VERSION = 8;

export interface StoreMeta {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly incarnation: number;
  /** The durability setting of the store's last session. */
  readonly durability: SessionDurability;
  /** True from a clean shutdown until the store is opened again. */
  readonly isClean: boolean;
  /** The machine's boot ID during the store's last session. */
  readonly bootId: string;
  /** The number of the last commit that has been flushed to the tables. */
  readonly writtenNumber: number;
}

/** @throws {CorruptFileError} if the row is missing or corrupt */
export function readMeta(database: Database.Database): StoreMeta {
  const row = database.prepare<[], unknown[]>('SELECT * FROM meta').raw().get();
  if (row === undefined) throw new CorruptFileError('the metadata row is missing');
  const meta = verifyMeta(row, formatOf(database));
  if (meta === null) throw new CorruptFileError('the metadata row fails its checksum');
  return meta;
}

/** Decodes the row's columns, or returns `null` if they fail the checksum of the given format. */
export function verifyMeta(row: readonly unknown[], format: number): StoreMeta | null {
  const [, clusterId, nodeId, incarnation, durability, clean, bootId, writtenNumber, checksum] =
    row;
  const isClean = clean === 1;
  const meta = {
    clusterId,
    nodeId,
    incarnation,
    durability,
    isClean,
    bootId,
    writtenNumber,
  } as StoreMeta;
  return checksum === checksumOf(meta, format) ? meta : null;
}

export class MetaWriter {
  private readonly update: Database.Statement<unknown[]>;
  private readonly format: number;

  constructor(database: Database.Database) {
    this.format = formatOf(database);
    this.update = database.prepare(
      'UPDATE meta SET cluster = ?, node = ?, incarnation = ?, durability = ?, is_clean = ?, boot = ?, ' +
        'written_seq = ?, checksum = ?',
    );
  }

  write(meta: StoreMeta): void {
    const values = valuesOf(meta).map((value) =>
      typeof value === 'boolean' ? Number(value) : value,
    );
    this.update.run(...values, checksumOf(meta, this.format));
  }
}

/** Returns the metadata values in the order of the table's columns. */
function valuesOf(meta: StoreMeta): (string | number | boolean)[] {
  const { clusterId, nodeId, incarnation, durability, isClean, bootId, writtenNumber } = meta;
  return [clusterId, nodeId, incarnation, durability, isClean, bootId, writtenNumber];
}

function checksumOf(meta: StoreMeta, format: number): number {
  return crc32(JSON.stringify(valuesOf(meta)), format < CHECKED_FORMAT_VERSION ? 0 : format);
}
