terraform {
  required_providers {
    kubernetes = { source = "hashicorp/kubernetes", version = "~> 3.1" }
  }
}

variable "namespace" {}
variable "dir" {}
variable "kubeconfig" {}

provider "kubernetes" { config_path = var.kubeconfig }

locals {
  record = "test -n \"$DISTLOCK_FENCING_TOKEN\" && echo $0 >>${var.dir}/runs"
}

resource "kubernetes_job_v1" "job" {
  for_each            = { finished = {}, running = { app = "a" } }
  wait_for_completion = each.key == "finished"
  metadata {
    name        = each.key
    namespace   = var.namespace
    labels      = each.value
    annotations = { "distlock.dev/lock" = each.key }
  }
  spec {
    template {
      metadata { labels = each.value }
      spec {
        restart_policy = "Never"
        container {
          name    = "main"
          image   = "example.com/work"
          command = ["sh", "-c", "${local.record}; test $0 = finished || sleep 600", each.key]
          env {
            name  = "LEVEL"
            value = "1"
          }
        }
      }
    }
  }
  timeouts { create = "3m" }
  # kubernetes_job_v1
}

resource "kubernetes_cron_job_v1" "nightly" {
  metadata {
    name        = "nightly"
    namespace   = var.namespace
    annotations = { "distlock.dev/lock" = "finished" }
  }
  spec {
    schedule = "0 3 1 1 *"
    job_template {
      metadata {}
      spec {
        template {
          metadata {}
          spec {
            restart_policy = "Never"
            container {
              name  = "main"
              image = "example.com/work"
            }
          }
        }
      }
    }
  }
  # kubernetes_cron_job_v1
}

resource "kubernetes_manifest" "job" {
  for_each = {
    bare    = {}
    labeled = { metadata = { labels = { app = "a" }, annotations = { "example.com/a" = "b" } } }
  }
  manifest = {
    apiVersion = "batch/v1"
    kind       = "Job"
    metadata   = { name = each.key, namespace = var.namespace, annotations = { "distlock.dev/lock" = "raw" } }
    spec = {
      template = merge(each.value, {
        spec = {
          restartPolicy = "Never"
          containers = [{
            name    = "main"
            image   = "example.com/work"
            command = ["sh", "-c", local.record, each.key]
            env     = [{ name = "LEVEL", value = "1" }]
          }]
        }
      })
    }
  }
  # kubernetes_manifest
}
