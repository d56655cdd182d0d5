// Views and problems based on what the hosts report: usage, volumes, virtual IPs, backups and images.

import { element } from "./element.js";
import { table } from "./networks.js";
import { age, breakable, mark, sentence, serviceLink, size } from "./words.js";

export const STAGE_NAMES = { usage: "Usage", volumes: "Volumes", vips: "Virtual IPs", backups: "Backups", images: "Images" };

const good = (word) => mark({ colour: "is-good", drawing: "dot", word });
const bad = (word) => mark({ colour: "is-bad", drawing: "cross", word });
const idle = (word) => mark({ colour: "is-idle", drawing: "ring", word });
const link = (service) => element("a", { href: serviceLink(service) }, breakable(service));

/** A table whose rows are arrays of cells. The first cell identifies the row. */
function sheet(title, heads, rows, none) {
  const row = ([name, ...cells]) =>
    element(
      "tr",
      { "data-key": name },
      element("th", { scope: "row" }, breakable(name)),
      cells.map((cell, index) => element("td", { "data-name": heads[index + 1] }, cell ?? "-")),
    );
  return table(title, heads, rows.map(row), sentence(none));
}

function volumes(stage) {
  const row = (volume) => [
    volume.name,
    volume.faults.length ? bad("degraded") : good("healthy"),
    `${volume.up_to_date} of ${volume.replicas}`,
    volume.primary.join(", ") || null,
    size(volume.bytes),
    volume.used_bytes === null ? null : size(volume.used_bytes),
  ];
  return sheet("Mirrored volumes", ["Volume", "State", "Up to date", "Mounted on", "Size", "Used"], stage.volumes.map(row), "No host reports a mirrored volume.");
}

const vipFault = ({ holders }) => holders.length !== 1 && (holders.length ? "held by several hosts" : "not held");

function vips(stage) {
  const row = (vip) => [vip.address, vipFault(vip) ? bad(vipFault(vip)) : good("held"), link(vip.service), vip.holders.join(", ") || null];
  return sheet("Virtual IPs", ["Address", "State", "Service", "Host"], stage.vips.map(row), "No service has the label `HIVE_VIP`.");
}

function backups(stage) {
  const state = (backup) => {
    if (backup.fault) return bad("needs attention");
    return backup.last_success ? good("current") : idle("no nightly run yet");
  };
  const row = (backup) => [backup.name, state(backup), backup.target, backup.last_success && age(backup.last_success, "", " ago"), String(backup.files), size(backup.bytes)];
  const none = stage.backups_error || "No service has `backup_scripts`.";
  return sheet("Backups", ["Backup", "State", "Target", "Last success", "Files", "Size"], stage.backups.map(row), none);
}

function images(stage, snapshot) {
  const host = (image) => [image.host, image.version ?? idle("unknown"), image.kernel, image.docker, image.drbd];
  const service = ({ name, image }) => [name, breakable(image)];
  return [
    sheet("Host images", ["Host", "Image", "Kernel", "Docker", "DRBD"], stage.images.map(host), "No host has reported yet."),
    snapshot && sheet("Container images", ["Service", "Image"], snapshot.services.map(service), "No service is deployed."),
  ];
}

function usageView({ hosts, services, errors }) {
  const host = ([name, used]) => [name, `${used.cpu.toFixed(2)} of ${used.cpu_total}`, `${size(used.memory)} of ${size(used.memory_total)}`, size(used.memory_spare)];
  const places = (service) => Object.keys(hosts).filter((name) => Object.hasOwn(hosts[name].services, service));
  const service = ([name, used]) => [name, String(used.tasks), used.cpu.toFixed(2), size(used.memory), places(name).join(", ")];
  const largest = Object.entries(services).sort(([, a], [, b]) => b.memory - a.memory);
  return [
    sheet("Usage by host", ["Host", "CPUs", "Memory", "Spare for containers"], Object.entries(hosts).map(host), "No host has reported."),
    Object.keys(errors).length > 0 && sheet("Left out, with their tasks", ["Host", "Cause"], Object.entries(errors), ""),
    sheet("Usage by service", ["Service", "Tasks", "CPUs", "Memory", "Hosts"], largest.map(service), "No task was measured."),
  ];
}

export function stageView(view, stage, snapshot, usage) {
  if (view === "usage" && usage) return usageView(usage);
  if (view === "usage" || !stage) return element("p", { class: "empty" }, "Waiting for the hosts");
  return { volumes, vips, backups, images }[view](stage, snapshot);
}

/** The swarm's problems together with the stage's, errors first. */
export function allProblems(stage, snapshot) {
  const found = [...(snapshot?.problems ?? [])];
  const add = (severity, name, title, reasons, next) => found.push({ severity, about: { kind: "stage", name }, title, reasons, next: [next], said: [] });
  for (const { name, faults } of stage?.volumes ?? []) {
    if (faults.length) add("error", name, `Volume ${name} is degraded`, faults, "Run `hive doctor volumes`.");
  }
  for (const vip of stage?.vips ?? []) {
    if (vipFault(vip)) add("error", vip.address, `Virtual IP ${vip.address} is ${vipFault(vip)}`, [], "Run `hive vips`.");
  }
  for (const { name, fault } of stage?.backups ?? []) {
    if (fault) add("warning", name, `Backup ${name} needs attention`, [fault], "Fix the cause, then run `hive backup run`.");
  }
  const rank = ({ severity }) => ["error", "warning", "notice"].indexOf(severity);
  return found.sort((a, b) => rank(a) - rank(b));
}
