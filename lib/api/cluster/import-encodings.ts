/**
 * Checks that the values of an import have the encoding of the maps into which they are written.
 *
 * Invariant: a map is sampled before the import writes to it, so an empty map accepts any values.
 */
import { show } from '../../core/base/check.ts';
import { bytes } from '../../core/base/codecs.ts';
import { reportSuspicious } from '../../core/base/suspicious-call.ts';
import {
  type Encoding,
  findMismatch,
  inferEncoding,
  SAMPLE_COUNT,
} from '../../core/base/value-encoding.ts';
import { runUncounted } from '../../core/base/work-counts.ts';
import { isRingletError, RingletError } from '../../core/errors.ts';
import type { RequestSettings } from '../client/client.ts';
import { ClusterMap } from '../map/cluster-map.ts';
import type { MapEnvironment } from '../map/store/map-environment.ts';

const ADVICE =
  "Correct the value. If the map's codec can read it, pass `checkEncoding: false`, or --no-check-encoding to `ringlet import`.";

/** Checks a value that replaces `old`, which is `null` for a new item. */
export type EncodingCheck = (value: Uint8Array, old: Uint8Array | null) => void;

/** @param isRequired True if a certain mismatch is an error outside strict mode too. */
export async function encodingCheckOf(
  name: string,
  environment: MapEnvironment,
  { timeoutMs, signal }: Pick<RequestSettings, 'timeoutMs' | 'signal'>,
  isRequired: boolean,
): Promise<EncodingCheck> {
  const map = new ClusterMap(name, { codec: bytes }, environment);
  const options = {
    limit: SAMPLE_COUNT,
    copy: 'any',
    timeoutMs,
    signal: signal ?? undefined,
  } as const;
  let expected: Encoding | null = null;
  try {
    expected = await runUncounted(() => inferEncoding(map.values(options)));
  } catch (error) {
    // An import must be able to replace the items of a map that is corrupt.
    if (!isRingletError(error)) throw error;
  }
  return (value, old) => {
    const mismatch = findMismatch(expected, value);
    if (mismatch === null || (old !== null && findMismatch(expected, old) !== null)) return;
    const problem = `The readers of the map ${show(name)} may be unable to decode an imported value`;
    if (isRequired && mismatch.isCertain)
      throw new RingletError('RINGLET_VALUE_TYPE', `${problem}. ${mismatch.problem}`, {
        advice: ADVICE,
      });
    const reason = 'because the existing values have another encoding';
    reportSuspicious(
      environment.time,
      'RINGLET_ENCODING_MISMATCH',
      `${problem}, ${reason}`,
      ADVICE,
    );
  };
}
