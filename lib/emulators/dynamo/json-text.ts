/** A response that is already serialized, so that stored JSON can be sent without parsing it. */
export class JsonText {
  /** The JSON text, or '' for a response without a body. */
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export const NO_BODY = new JsonText('');
