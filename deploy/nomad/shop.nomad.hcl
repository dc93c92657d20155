# A service that uses the SDK. Nomad takes it out of the catalogue, sends the signal, and SIGKILL after kill_timeout.
variable "quiesce_token" {
  type        = string
  description = "What quiesce token new shop prints: NOMAD_VAR_quiesce_token, or -var"
}

job "shop" {
  group "shop" {
    count = 3

    network {
      port "http" { to = 8080 }
    }

    service {
      name     = "shop"
      port     = "http"
      provider = "nomad"

      # The balancer must follow this check, or probe /readyz itself: the catalogue also lists instances that do not serve.
      check {
        type     = "http"
        path     = "/readyz"
        interval = "1s"
        timeout  = "1s"
      }
    }

    task "shop" {
      driver = "docker"

      config {
        image = "shop:latest"
        ports = ["http"]
      }

      # With update { canary = 1 }, name the instance by NOMAD_ALLOC_ID: a canary has the NOMAD_ALLOC_NAME of a running one.
      env {
        QUIESCE_ADDRS    = "10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400"
        QUIESCE_TOKEN    = "${var.quiesce_token}"
        QUIESCE_INSTANCE = "${NOMAD_ALLOC_NAME}" # the successor has the same, and takes the place that is kept for it
        QUIESCE_GRACE    = "28s"                 # less than kill_timeout
      }

      kill_signal  = "SIGTERM"
      kill_timeout = "30s" # 5 s by default. More than 30 s needs max_kill_timeout in the configuration of Nomad's clients
    }

    restart {
      mode     = "delay" # a drain that a rollout asked for ends the process, and the rollout waits for it to come back
      attempts = 3
      interval = "1m"
      delay    = "1s"
    }
  }
}
