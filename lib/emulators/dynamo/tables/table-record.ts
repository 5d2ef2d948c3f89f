/**
 * The stored record of a table: its settings, its streams, and an ID that distinguishes it from
 * earlier tables with the same name.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import type { KeySchema } from '../values/key-schema.ts';
import { CHANGE_TTL_MS } from './change-log.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import type { Throughput } from './throughput-settings.ts';

/** The maximum number of disabled streams that a table keeps. The oldest are dropped first. */
const ENDED_COUNT_MAX = 100;

/** The settings of a table that clients can configure. */
export interface TableSettings extends Throughput {
  readonly keys: KeySchema;
  readonly billingMode: 'PROVISIONED' | 'PAY_PER_REQUEST';
  readonly isProtected: boolean;
  readonly indexes: readonly SecondaryIndex[];
  readonly stream: TableStream | null;
  /** The name of the TTL attribute, or `null` if TTL is disabled. */
  readonly expiryAttribute: string | null;
  readonly tags: Readonly<Record<string, string>>;
  readonly tableClass?: 'STANDARD' | 'STANDARD_INFREQUENT_ACCESS';
  /** The KMS key that the client selected, or `null` after a reset to the default encryption. */
  readonly encryptionKey?: string | null;
  /** The point-in-time recovery period, or `null` after recovery was disabled. */
  readonly recoveryDays?: number | null;
  /** The Contributor Insights mode by index name. '' stands for the table. */
  readonly insights?: Readonly<Record<string, string>>;
  /** The resource-based policies of the table and its streams, by ARN. They are not enforced. */
  readonly policies?: Readonly<Record<string, ResourcePolicy>>;
}

export interface ResourcePolicy {
  readonly text: string;
  readonly revision: string;
}

/** A table's record in the catalog. */
export interface TableRecord extends TableSettings {
  readonly id: string;
  readonly name: string;
  readonly createdMs: number;
  /** The disabled streams, newest first. The field is absent if no stream was ever disabled. */
  readonly endedStreams?: readonly EndedStream[];
}

/** The `StreamViewType`, which selects the item images in stream records. */
export type StreamView = 'NEW_IMAGE' | 'OLD_IMAGE' | 'NEW_AND_OLD_IMAGES' | 'KEYS_ONLY';

interface TableStream {
  readonly view: StreamView;
  /** The time at which the stream was enabled, which identifies it among the table's streams. */
  readonly label: string;
}

/** A disabled stream. It stays readable for as long as the change log retains its changes. */
export interface EndedStream extends TableStream {
  /** The sequence number of the stream's last change. */
  readonly lastNumber: number;
  readonly endMs: number;
}

type Streams = Pick<TableRecord, 'stream' | 'endedStreams'>;

/**
 * Returns the readable streams, newest first: the enabled one, and those disabled within the last
 * 24 hours.
 */
export function streamsOf({
  stream,
  endedStreams = [],
}: Streams): readonly (TableStream | EndedStream)[] {
  const ended = endedStreams.filter(({ endMs }) => endMs + CHANGE_TTL_MS > hostTime.wallMs);
  return stream === null ? ended : [stream, ...ended];
}

/**
 * Disables a table's stream, and returns the record's new stream fields.
 * @param lastNumber The sequence number of the stream's last change.
 */
export function endStream(record: Streams, lastNumber: number): Streams {
  const [last, ...earlier] = streamsOf(record);
  const ended = { ...last!, lastNumber, endMs: hostTime.wallMs };
  const kept = earlier.slice(0, ENDED_COUNT_MAX - 1) as readonly EndedStream[];
  return { stream: null, endedStreams: [ended, ...kept] };
}
