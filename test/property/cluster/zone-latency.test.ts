/** Fuzzes the parser of `--zone-latency`. */
import test from 'ava';
import { InvalidArgumentError } from 'commander';
import fc from 'fast-check';
import { resolveZoneLatency, type ZoneLatency } from '../../../lib/core/config/zone-latency.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { formatZoneLatency, parseZoneLatency } from '../../../lib/terminal/zones.ts';
import '../../helpers/runner/same-cases.ts';

const key = fc.constantFrom('', '*=', 'us=', 'us:eu=', 'eu:us=', 'us:=', '=', '__proto__=');
const time = fc.oneof(
  fc.nat(300).map((ms) => `${ms}ms`),
  fc.string({ maxLength: 3 }),
);
const entries = fc.array(fc.tuple(key, time), { maxLength: 3 });

test('a zone latency is either rejected as input, or printed in a form that parses again', (t) => {
  const parse = (text: string) => resolveZoneLatency(parseZoneLatency(text), ['us', 'eu']);
  const property = fc.property(entries, (list) => {
    let latency: ZoneLatency;
    try {
      latency = parse(list.map((entry) => entry.join('')).join(','));
    } catch (error) {
      return (
        error instanceof InvalidArgumentError || isRingletError(error, 'RINGLET_OPTION_INVALID')
      );
    }
    const text = formatZoneLatency(latency);
    return formatZoneLatency(parse(text)) === text;
  });
  t.notThrows(() => fc.assert(property, { numRuns: 500 }));
});
