<?php

namespace Shop;

use Illuminate\Database\Eloquent\Model;

class Product extends Model
{
}
