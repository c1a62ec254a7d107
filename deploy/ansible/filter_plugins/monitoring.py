"""Ansible filters that adapt the shipped Prometheus and Alertmanager configurations to a site.

Jobs, routes and inhibitions stay in deploy/prometheus and deploy/alertmanager. Only addresses are
filled in here.
"""

from collections.abc import Callable, Mapping
from typing import Any

import yaml  # type: ignore[import-untyped]

ALERTMANAGER_PORT = 9093
TEAMS = ("hub", "broker", "partners")

Config = dict[str, Any]


def hub_jobs(shipped: str, addresses: Mapping[str, str]) -> list[Config]:
    """Return the jobs that scrape the hub and its broker.

    `addresses` has each machine's address by its name.
    """
    jobs = []
    for job in yaml.safe_load(str(shipped))["scrape_configs"]:
        if "dns_sd_configs" in job:
            (found_by_name,) = job.pop("dns_sd_configs")
            jobs.append(job | {"static_configs": _targets(addresses, found_by_name["port"])})
    return jobs


def prometheus_config(shipped: str, addresses: Mapping[str, str], runbooks_url: str) -> Config:
    """Return the configuration for the Prometheus that runs on each machine.

    Each Prometheus sends its alerts to all Alertmanagers. These remove the duplicates, so that the
    operator on call is notified only once.
    """
    config: Config = yaml.safe_load(str(shipped))
    config["global"]["external_labels"]["runbooks"] = runbooks_url
    config["rule_files"] = [f"hubex/{pattern}" for pattern in config["rule_files"]]
    config["alerting"]["alertmanagers"] = [
        {"static_configs": _targets(addresses, ALERTMANAGER_PORT)}
    ]
    (itself,) = (job for job in config["scrape_configs"] if job["job_name"] == "prometheus")
    alertmanagers = {
        "job_name": "alertmanager",
        "static_configs": _targets(addresses, ALERTMANAGER_PORT),
    }
    config["scrape_configs"] = [*hub_jobs(shipped, addresses), itself, alertmanagers]
    return config


def alertmanager_config(
    shipped: str,
    pager_url: str,
    mail_address: str,
    mail_settings: Mapping[str, Any],
    watchdog_url: str,
) -> Config:
    """Return the shipped Alertmanager routes with the site's receivers.

    A receiver whose address is "" notifies nobody.
    """
    config: Config = yaml.safe_load(str(shipped))
    # Mail that leaves the machine needs TLS, unless the site says otherwise.
    config["global"]["smtp_require_tls"] = "smtp_smarthost" in mail_settings
    # A site's HTTP settings, such as a proxy, add to the shipped ones, which refuse redirects.
    http_config = config["global"]["http_config"] | dict(mail_settings.get("http_config") or {})
    config["global"].update(mail_settings, http_config=http_config)
    config["receivers"] = [
        {"name": "pager", "webhook_configs": _unless_empty("url", pager_url, send_resolved=True)},
        {
            "name": "watchdog",
            "webhook_configs": _unless_empty("url", watchdog_url, send_resolved=False),
        },
        *(
            {"name": team, "email_configs": _unless_empty("to", mail_address, send_resolved=True)}
            for team in TEAMS
        ),
    ]
    return config


def _unless_empty(key: str, address: str, *, send_resolved: bool) -> list[Config]:
    return [{key: address, "send_resolved": send_resolved}] if address else []


def _targets(addresses: Mapping[str, str], port: int) -> list[Config]:
    """Return static targets that are scraped by address, and that alerts show by machine name."""
    return [
        {
            "targets": [f"[{address}]:{port}" if ":" in address else f"{address}:{port}"],
            "labels": {"instance": name},
        }
        for name, address in addresses.items()
    ]


class FilterModule:
    """The class by which Ansible finds the filters."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        return {each.__name__: each for each in (hub_jobs, prometheus_config, alertmanager_config)}
