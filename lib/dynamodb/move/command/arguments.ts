/** The options of `ringlet move`. */

/** The command-line options as parsed by commander. */
export interface MoveArguments {
  readonly all?: boolean;
  readonly maps?: boolean;
  readonly from: string;
  readonly data?: string;
  readonly to: string;
  readonly quiet: number;
  readonly replace?: boolean;
  readonly progress: string;
  readonly json?: boolean;
}
