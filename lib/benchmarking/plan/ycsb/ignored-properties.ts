/** The properties of YCSB and go-ycsb that Ringlet accepts, but that have no effect. */

/**
 * Each group has a reason and its properties. A property is followed by the values that need no
 * remark, which are its defaults in YCSB and go-ycsb and the values that describe Ringlet's behavior.
 */
const groups: Readonly<Record<string, string>> = {
  'A record is one value, so a read always returns all of its fields.':
    'readallfields=true readallfieldsbyname=false',
  'Field lengths cannot come from a histogram.': 'fieldlengthhistogram=hist.txt',
  'The load phase has its own retry policy.': `core_workload_insertion_retry_limit=0
    core_workload_insertion_retry_interval=3 core_workload_insertion_keep_going_on_error=false`,
  'Use --against to run the workload on another store.': 'db',
  'Use --warmup instead.': 'warmuptime',
  'Use --load-only or --no-load to run a single phase.': 'command',
  'Each operation is a separate request.': 'batch.size=1',
  'Existing records are never deleted.': 'dropdata=false',
  "It belongs to YCSB's Bigtable binding.":
    'maxscanrate=0 scanoptimelimit=0 discardscannedrecord=false',
  'Use --json or --out to save the results.': `exporter exportfile outputstyle=plain
    measurement.output_file measurement.raw.output_file hdrhistogram.fileoutput=false
    hdrhistogram.output.path histogram.percentiles.export=false histogram.percentiles.export.filepath`,
  'Ringlet has its own measurement and reporting.': `label status=false status.interval=10
    measurementtype=histogram=hdrhistogram measurement.interval measurement.raw.no_summary=false
    measurement.histogram.verbose=false measurement.trackjvm=false histogram.buckets=1000
    hdrhistogram.percentiles hdrhistogram.max timeseries.granularity=1000 spin.sleep=false
    reportlatencyforeacherror=false latencytrackederrors verbose=false silence=true debug.pprof`,
};

export const ignoredProperties: ReadonlyMap<
  string,
  { readonly reason: string; readonly silentValues: readonly string[] }
> = new Map(
  Object.entries(groups).flatMap(([reason, entries]) =>
    entries.split(/\s+/).map((entry) => {
      const [name, ...silentValues] = entry.split('=');
      return [name!, { reason, silentValues }] as const;
    }),
  ),
);
