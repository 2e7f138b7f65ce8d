/** Loopback stand-ins for PagerDuty, Opsgenie, Slack, Teams and a plain webhook that record notifications. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { readAlerts } from '../../monitoring/shipped.ts';

export type Receiver = 'pagerduty' | 'opsgenie' | 'slack' | 'teams' | 'webhook';

export interface Message {
  readonly to: Receiver;
  /** The PagerDuty routing key, the Opsgenie priority or the webhook's severity. Empty for chat. */
  readonly recipient: string;
  readonly title: string;
  /** The raw request body. */
  readonly text: string;
}

interface PagerDutyEvent {
  readonly routing_key: string;
  readonly payload: { readonly summary: string };
}

interface OpsgenieAlert {
  readonly alias: string;
  readonly message: string;
  readonly priority: string;
}

interface SlackMessage {
  readonly attachments: readonly [{ readonly title: string }];
}

interface TeamsMessage {
  readonly attachments: readonly [
    { readonly content: { readonly body: readonly [{ text: string }] } },
  ];
}

interface WebhookMessage {
  readonly status: string;
  readonly commonLabels: { readonly job: string; readonly severity: string };
  readonly alerts: readonly {
    readonly status: string;
    readonly annotations: { readonly summary: string };
  }[];
}

/** A webhook gets the alerts without a title, so this builds the title that the template gives the other receivers. */
function readWebhook(text: string): Message {
  const { status, commonLabels, alerts } = JSON.parse(text) as WebhookMessage;
  const [first, ...others] = alerts.filter((alert) => alert.status === status);
  const prefix = status === 'resolved' ? 'Resolved: ' : '';
  const more = others.length > 0 ? ` (and ${others.length} more)` : '';
  const title = `${prefix}${commonLabels.job}: ${first?.annotations.summary}${more}`;
  return { to: 'webhook', recipient: commonLabels.severity, title, text };
}

export class Sinks {
  readonly messages: Message[] = [];
  readonly url: string;
  readonly #close: () => Promise<void>;
  /** Opsgenie closes an alert by its alias alone. */
  readonly #open = new Map<string, OpsgenieAlert>();

  private constructor(url: string, close: () => Promise<void>) {
    this.url = url;
    this.#close = close;
  }

  static async start(): Promise<Sinks> {
    const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
      const chunks: Buffer[] = [];
      request.on('data', (chunk: Buffer) => chunks.push(chunk));
      request.on('end', () => {
        const path = request.url ?? '';
        const message = sinks.#read(path, Buffer.concat(chunks).toString());
        sinks.messages.push({ ...message, title: replaceSummary(message.title) });
        // Alertmanager resends to Slack unless the response body is `ok`.
        if (path === '/slack') response.writeHead(200, { 'content-type': 'text/plain' }).end('ok');
        else
          response
            .writeHead(202, { 'content-type': 'application/json' })
            .end('{"status":"success"}');
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const sinks = new Sinks(url, async () => {
      server.closeAllConnections();
      await new Promise((closed) => server.close(closed));
    });
    return sinks;
  }

  /** Returns the recipient and title of a job's notifications, in order. */
  listReceived(job: string, to: Receiver): string[] {
    return this.messages
      .filter((message) => message.to === to)
      .filter(({ title }) => title.replace('Resolved: ', '').startsWith(`${job}: `))
      .map(({ recipient, title }) => `${recipient} ${title}`.trimStart());
  }

  #read(path: string, text: string): Message {
    if (path === '/webhook') return readWebhook(text);
    const body: unknown = JSON.parse(text);
    if (path === '/slack') {
      const { title } = (body as SlackMessage).attachments[0];
      return { to: 'slack', recipient: '', title, text };
    }
    if (path === '/teams') {
      const title = (body as TeamsMessage).attachments[0].content.body[0].text;
      return { to: 'teams', recipient: '', title, text };
    }
    if (path === '/pagerduty') {
      const { routing_key: recipient, payload } = body as PagerDutyEvent;
      return { to: 'pagerduty', recipient, title: payload.summary, text };
    }
    const [, alias] = /^\/opsgenie\/v2\/alerts\/(\w+)\/close/.exec(path) ?? [];
    if (alias === undefined) this.#open.set((body as OpsgenieAlert).alias, body as OpsgenieAlert);
    const alert = alias === undefined ? (body as OpsgenieAlert) : this.#open.get(alias);
    const title = `${alias === undefined ? '' : 'Resolved: '}${alert?.message ?? path}`;
    return { to: 'opsgenie', recipient: alert?.priority ?? '', title, text };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#close();
  }
}

/** Matches the first sentence of each summary, because Opsgenie shortens long titles. */
const SUMMARIES = readAlerts().flatMap(({ alert, annotations }) => {
  const [sentence = ''] = (annotations?.['summary'] ?? '')
    .replaceAll(/-\}\}\s+/g, '}}')
    .replaceAll(/\{\{.*?\}\}/g, '@')
    .split('. ');
  const pattern = sentence.replaceAll(/[()]/g, '.').replaceAll(/@( ?@)*/g, '(.*)');
  return /\w/.test(sentence) ? [{ alert, pattern: new RegExp(`^${pattern}`) }] : [];
});

/** Replaces the summary in a title with its alert's name, because the figures in a summary vary. */
function replaceSummary(title: string): string {
  const [, prefix, summary = '', more = ''] =
    /^((?:Resolved: )?\S+: )(.*?)( \(and \d+ more\))?$/.exec(title) ?? [];
  const alert =
    SUMMARIES.find(({ pattern }) => pattern.test(summary))?.alert ?? `unknown summary '${summary}'`;
  return `${prefix}${alert}${alert === 'WeirUnresolved' ? ` (${summary.split(' ')[0]})` : ''}${more}`;
}
